name: ci
on:
  push: {branches: [main]}
  pull_request:
  workflow_call:

permissions: {contents: read}

concurrency:
  # A release calls this workflow under its own name, so a push does not cancel it.
  group: ci-${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  # The first result: what needs no server, as a contributor without root runs it.
  quick:
    strategy:
      fail-fast: false
      matrix: {os: [ubuntu-24.04, macos-15]}
    runs-on: ${{ matrix.os }}
    timeout-minutes: 40
    env:
      RUSTUP_TOOLCHAIN: "1.100"
      # As in .ci/steps.sh, which has the reasons.
      CARGO_INCREMENTAL: "0"
    steps:
      - uses: actions/checkout@v6
      - run: rustup toolchain install 1.100 --profile minimal --component rustfmt
      - run: cargo fmt --all --check
      - run: ./dev run
      - run: ./dev test

  # The commands of the next job: the gate, and each part of the full CI. SQL Server has its own job below.
  parts:
    runs-on: ubuntu-24.04
    outputs: {commands: "${{ steps.list.outputs.commands }}"}
    steps:
      - uses: actions/checkout@v6
      - &python
        uses: actions/setup-python@v6
        with: {python-version-file: .python-version}
      - id: list
        shell: bash
        run: |
          commands=$(.ci/parts list | jq -Rnc '["run", (inputs | split(" ")[0] | "full " + .)]')
          echo "commands=$commands" >> "$GITHUB_OUTPUT"

  ci:
    needs: parts
    name: .ci/${{ matrix.command }}
    strategy:
      fail-fast: false
      matrix: {command: "${{ fromJSON(needs.parts.outputs.commands) }}"}
    runs-on: ubuntu-24.04
    # The tests install Debian's packages. Their Kubernetes node needs privileges, and can't divide the
    # cgroup of a container that has processes in its root.
    container:
      image: rust:1.100-bookworm
      options: --privileged --cgroupns=host --init --shm-size=2g
    timeout-minutes: 90
    # The C# library is tested with the drivers that its users install.
    env: {QUEUEBOX_TEST_DOTNET_DRIVERS: nuget}
    steps:
      - uses: actions/checkout@v6
        # The part `upgrade` builds the last release.
        with: {fetch-depth: 0}
      - uses: actions/setup-go@v6
        with: {go-version: "1.27", cache-dependency-path: "clients/go/**/go.sum"}
      - uses: actions/setup-node@v6
        with: {node-version: "26"}
      - uses: actions/setup-java@v5
        with: {distribution: temurin, java-version: "25"}
      - uses: actions/setup-dotnet@v5
        with: {dotnet-version: "11.0.x"}
      - uses: mamba-org/setup-micromamba@v2
        with: {init-shell: none}
      - name: Install what the container lacks
        run: |
          rustup component add clippy rustfmt
          apt-get update
          # .NET does not start without ICU.
          apt-get install -y --no-install-recommends libicu72 unzip
          # The action for Python has no builds for Debian.
          micromamba create --quiet --yes --prefix /opt/python --override-channels --channel conda-forge "python=$(cat .python-version)" pip
          # Its other programs, such as openssl and sqlite3, must not hide those of Debian.
          mkdir /opt/python/only && ln -s ../bin/python3 /opt/python/only/python3
          echo /opt/python/only >> "$GITHUB_PATH"
          .github/workflows/install-maven
          # The checkout belongs to the user of the runner, and the container runs as root.
          git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/cache@v5
        with:
          path: ~/.cache/queuebox
          key: packages-${{ matrix.command }}-${{ hashFiles('tests/packages', 'tests/cluster/cluster', 'clients/csharp/tools.sh', 'clients/python/tests/requirements.txt', '.ci/lint') }}
      - run: .ci/${{ matrix.command }}

  minimum-rust:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v6
      - name: Compile with the rust-version of Cargo.toml
        run: |
          version=$(sed -n 's/^rust-version = "\(.*\)"/\1/p' Cargo.toml)
          rustup toolchain install "$version" --profile minimal
          cargo "+$version" check --workspace --all-targets --locked
          # The whole workspace turns on the features aws and gcp.
          cargo "+$version" check -p queuebox --locked

  rustdoc:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    env:
      RUSTDOCFLAGS: -D warnings -A rustdoc::private_intra_doc_links
    steps:
      - uses: actions/checkout@v6
      - run: rustup toolchain install 1.100 --profile minimal
      - run: cargo +1.100 doc --workspace --no-deps --locked

  # No other job has a SQL Server. It is skipped until the repository variable is set: see compose.yaml.
  sqlserver:
    if: vars.SQLSERVER_IMAGE != ''
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    env:
      RUSTUP_TOOLCHAIN: "1.100"
      QUEUEBOX_TEST_SQLSERVER_URL: sqlserver://sa:Canary-7731-mssql@127.0.0.1:1433
      SQLSERVER_IMAGE: ${{ vars.SQLSERVER_IMAGE }}
    steps:
      - uses: actions/checkout@v6
      - *python
      - run: docker compose --profile sqlserver up --detach --wait sqlserver
      - run: rustup toolchain install 1.100 --profile minimal --component clippy
      - uses: mamba-org/setup-micromamba@v2
        with: {init-shell: none}
      - run: .ci/full sqlserver

  image:
    runs-on: ubuntu-24.04
    timeout-minutes: 40
    steps:
      - uses: actions/checkout@v6
      - run: docker build -t queuebox:ci .
      - run: docker run --rm queuebox:ci --version
