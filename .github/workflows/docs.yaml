# Builds the documentation as a book, and publishes it from main. Once, choose "GitHub Actions" as the source of the repository's pages.
name: docs
on:
  push: {branches: [main]}
  pull_request: {paths: ["docs/**", "clients/*/*.md", ".github/workflows/docs.yaml"]}

permissions: {contents: read}

concurrency: {group: "docs-${{ github.ref }}"}

env: {MDBOOK: v0.5.4}

jobs:
  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    steps:
      - uses: actions/checkout@v6
      - name: Install mdBook
        run: |
          mkdir "$RUNNER_TEMP/bin"
          curl --fail --silent --show-error --location --retry 3 \
            "https://github.com/rust-lang/mdBook/releases/download/$MDBOOK/mdbook-$MDBOOK-x86_64-unknown-linux-gnu.tar.gz" \
            | tar --extract --gzip --directory "$RUNNER_TEMP/bin"
          echo "$RUNNER_TEMP/bin" >> "$GITHUB_PATH"
      - run: .ci/release repository "$GITHUB_SERVER_URL/$GITHUB_REPOSITORY"
      - run: mdbook build docs
      - uses: actions/upload-pages-artifact@v4
        with: {path: target/book}

  publish:
    if: github.event_name == 'push'
    needs: build
    runs-on: ubuntu-24.04
    permissions: {pages: write, id-token: write}
    environment: {name: github-pages, url: "${{ steps.pages.outputs.page_url }}"}
    steps:
      - id: pages
        uses: actions/deploy-pages@v5
