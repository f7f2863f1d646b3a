# shellcheck shell=bash
# A function for clients/test and .ci/lint.

# Installs Debian's PHP with the drivers, Laravel's database component and the linter. It fails where it may not.
use_php() (
    local cache=${QUEUEBOX_CACHE:-$HOME/.cache/queuebox}
    local packages=(php-cli php-pgsql php-mysql php-sqlite3 php-illuminate-database php-codesniffer)
    local install=(apt-get -o DPkg::Lock::Timeout=600 install --yes --no-remove --no-upgrade --no-install-recommends "${packages[@]}")
    [ "$(dpkg-query --status "${packages[@]}" 2>/dev/null | grep -c '^Status: install ok installed')" != ${#packages[@]} ] || return 0
    command -v apt-get >/dev/null && [ "$(id -u)" = 0 ] || return 1
    mkdir -p "$cache"
    # The lock of tests/packages, which also runs apt-get.
    exec 8>"$cache/lock"
    flock 8
    echo "installing ${packages[*]} with apt-get" >&2
    export DEBIAN_FRONTEND=noninteractive
    { "${install[@]}" || { apt-get update && "${install[@]}"; }; } >"$cache/php.log" 2>&1 8>&- || {
        tail "$cache/php.log" >&2
        return 1
    }
)
