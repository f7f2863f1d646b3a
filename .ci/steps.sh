# shellcheck shell=bash
# What .ci/run and .ci/full share. They run in the root of the checkout.

# With this variable, a test that lacks its server installs it or fails, instead of being skipped.
export QUEUEBOX_CI_INNER=1
# Nothing is built twice here, and the files for it are gigabytes. Both settings reach only our own crates.
export CARGO_TERM_COLOR=never CARGO_INCREMENTAL=0 CARGO_PROFILE_DEV_CODEGEN_UNITS=1
export PATH="${QUEUEBOX_CACHE:-$HOME/.cache/queuebox}/bin:$PATH"
target=$(realpath -m "${CARGO_TARGET_DIR:-target}")
reports=$target/ci
mkdir -p "$reports"
times=() failed=()

command -v micromamba >/dev/null || { echo "$0: micromamba is missing; it installs MySQL and other servers of the tests" >&2 && exit 1; }

# try NAME COMMAND…: runs a step, and notes its time and whether it failed.
try() {
    local name=$1 started=$SECONDS outcome=''
    shift
    echo "== $name"
    "$@" || { failed+=("$name") && outcome=' FAILED'; }
    times+=("$(printf '%6d s  %s' $((SECONDS - started)) "$name$outcome")")
    echo "${times[-1]}"
}

# step NAME COMMAND…: the same for a step without which the later ones are pointless.
step() {
    try "$@"
    [ ${#failed[@]} = 0 ] || finish
}

# Prints the times of all steps, and exits.
finish() {
    echo "== times"
    printf '%s\n' "${times[@]}" "$(printf '%6d s  in all' $SECONDS)" | tee "$reports/times.txt"
    [ ${#failed[@]} = 0 ] || { echo "$0: failed: ${failed[*]}" >&2 && exit 1; }
    exit 0
}

# Clippy compiles our crates and lints them in one pass. `cargo clippy` would check all dependencies again.
with_clippy() { RUSTC_WORKSPACE_WRAPPER=clippy-driver CLIPPY_ARGS=-Dwarnings "$@"; }

# Runs a command with its temporary files in memory, if there is plenty. Tests create hundreds of databases, and some
# disks take longer to delete them than the tests take to run.
in_memory() {
    local free
    free=$(findmnt --bytes --noheadings --first-only --output AVAIL --options +rw,nonoexec /dev/shm) || free=0
    if [ -z "${TMPDIR:-}" ] && [ "$free" -ge $((15 << 30)) ]; then
        TMPDIR=/dev/shm "$@"
    else
        "$@"
    fi
}

# Builds all programs and tests. Afterwards `./dev test` builds nothing.
build() {
    export QUEUEBOX_TEST_BINARIES=$target/test-binaries.json
    with_clippy ./dev cargo build --workspace --all-targets --locked &&
        with_clippy ./dev cargo nextest list --workspace --all-targets --list-type binaries-only \
            --message-format json >"$QUEUEBOX_TEST_BINARIES"
}

# run_part PART: runs a part of .ci/parts, and keeps the time of each of its Rust tests.
run_part() {
    local status=0 times_of_tests=$target/test-output/nextest-1.xml
    ./dev test "$1" || status=$?
    [ ! -e "$times_of_tests" ] || cp "$times_of_tests" "$reports/$1.xml"
    return $status
}

# skip NAME REASON
skip() {
    echo "skipped: $1: $2" >&2
    times+=(" skipped  $1: $2")
}
