name: ci
on:
  push: {branches: [main]}
  pull_request:

permissions: {contents: read}

concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: true

jobs:
  ci:
    runs-on: ubuntu-24.04
    container: {image: "rust:1.95-bookworm", options: --privileged}
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v6
      - uses: actions/setup-go@v6
        with: {go-version: "1.26", cache-dependency-path: tests/cluster/go.sum}
      - name: Install what the container lacks
        run: apt-get update && apt-get install -y --no-install-recommends python3-pip openjdk-17-jre-headless maven unzip
      - uses: actions/cache@v5
        with:
          path: ~/.cache/queuebox
          key: peers-${{ hashFiles('tests/packages', 'tests/cluster/go.sum', 'tests/cluster/main.go') }}
      - run: .ci/run

  rustdoc:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    env:
      RUSTDOCFLAGS: -D warnings -A rustdoc::private_intra_doc_links
    steps:
      - uses: actions/checkout@v6
      - run: rustup toolchain install 1.95 --profile minimal
      - run: cargo +1.95 doc --workspace --no-deps --locked

  # `.ci/run` tests the same store on MariaDB.
  mysql:
    runs-on: ubuntu-24.04
    timeout-minutes: 40
    env:
      QUEUEBOX_TEST_MYSQL_URL: mysql://root:canary-7731-mysql@127.0.0.1:3306
    steps:
      - uses: actions/checkout@v6
      - run: docker compose up --detach --wait mysql
      - run: rustup toolchain install 1.95 --profile minimal
      - run: cargo +1.95 test --locked -p queuebox-mysql

  # No other job has a SQL Server.
  sqlserver:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    env:
      QUEUEBOX_TEST_SQLSERVER_URL: sqlserver://sa:Canary-7731-mssql@127.0.0.1:1433
      SQLSERVER_IMAGE: ${{ vars.SQLSERVER_IMAGE }}
    steps:
      - if: env.SQLSERVER_IMAGE == ''
        run: echo "::error::set the repository variable SQLSERVER_IMAGE, see compose.yaml" && exit 1
      - uses: actions/checkout@v6
      - run: docker compose --profile sqlserver up --detach --wait sqlserver
      - run: rustup toolchain install 1.95 --profile minimal
      - run: cargo +1.95 test --locked -p queuebox-sqlserver -- --include-ignored
      - run: cargo +1.95 build --locked -p queuebox
      - run: cargo +1.95 test --locked -p queuebox-tests -p queuebox-lab -- --ignored on_sqlserver

  image:
    runs-on: ubuntu-24.04
    timeout-minutes: 40
    steps:
      - uses: actions/checkout@v6
      - run: docker build -t queuebox:ci .
      - run: docker run --rm queuebox:ci --version
