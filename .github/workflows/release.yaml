# Publishes a version when its tag is pushed: v0.1.0. Cargo.toml, Chart.yaml and CHANGELOG.md must have that version.
#
# The image and the chart go to the registry that the repository's variable IMAGE_REGISTRY names, with the owner's path:
# registry.example/owner. REGISTRY_USERNAME and REGISTRY_PASSWORD are needed where GITHUB_TOKEN may not push.
name: release
on:
  push: {tags: ["v*"]}

permissions: {contents: read}

jobs:
  prepare:
    runs-on: ubuntu-24.04
    outputs: {version: "${{ steps.version.outputs.version }}"}
    steps:
      - uses: actions/checkout@v6
      - id: version
        env: {REGISTRY: "${{ vars.IMAGE_REGISTRY }}"}
        run: |
          [ -n "$REGISTRY" ] || { echo "::error::set the repository variable IMAGE_REGISTRY, such as registry.example/owner"; exit 1; }
          version=${GITHUB_REF_NAME#v}
          .ci/release notes "$version" > /dev/null
          echo "version=$version" >> "$GITHUB_OUTPUT"

  tests:
    needs: prepare
    uses: ./.github/workflows/ci.yaml

  advisories:
    needs: prepare
    uses: ./.github/workflows/advisories.yaml

  binary:
    needs: [tests, advisories]
    strategy:
      matrix:
        include:
          # An older glibc than that of the runner, so that the program starts on older distributions too.
          - {target: x86_64-unknown-linux-gnu, runner: ubuntu-24.04, container: "rust:1.95-bookworm"}
          - {target: aarch64-unknown-linux-gnu, runner: ubuntu-24.04-arm, container: "rust:1.95-bookworm"}
          - {target: aarch64-apple-darwin, runner: macos-15, container: ""}
    runs-on: ${{ matrix.runner }}
    container: ${{ matrix.container }}
    permissions: {contents: read, id-token: write, attestations: write}
    steps:
      - uses: actions/checkout@v6
      - if: runner.os == 'Linux'
        run: apt-get update && apt-get install -y --no-install-recommends cmake pkg-config libssl-dev zlib1g-dev libdigest-sha-perl
      - if: runner.os == 'macOS'
        run: brew install cmake openssl@3 && rustup toolchain install 1.95 && rustup default 1.95
      # With OpenSSL inside, the program needs nothing that a fresh machine lacks.
      - name: Build
        env: {OPENSSL_STATIC: "1"}
        run: |
          case "$RUNNER_OS" in
              Linux) OPENSSL_LIB_DIR=/usr/lib/$(uname -m)-linux-gnu OPENSSL_INCLUDE_DIR=/usr/include ;;
              macOS) OPENSSL_DIR=$(brew --prefix openssl@3) ;;
          esac
          export OPENSSL_LIB_DIR OPENSSL_INCLUDE_DIR OPENSSL_DIR
          cargo build --locked --release -p queuebox --no-default-features --features aws --target ${{ matrix.target }}
      - run: mkdir files && .ci/release archive ${{ matrix.target }} files
      - uses: actions/attest-build-provenance@v3
        with: {subject-path: "files/*.tar.gz"}
      - uses: actions/upload-artifact@v6
        with: {name: "binary-${{ matrix.target }}", path: files}

  # One image per architecture, each compiled on its own kind of machine; "publish" joins them.
  image:
    needs: [tests, advisories]
    strategy:
      matrix:
        include:
          - {platform: amd64, runner: ubuntu-24.04}
          - {platform: arm64, runner: ubuntu-24.04-arm}
    runs-on: ${{ matrix.runner }}
    permissions: {contents: read, packages: write}
    steps:
      - uses: actions/checkout@v6
      - uses: docker/setup-buildx-action@v4
      - &login
        name: Log in to the registry
        env:
          REGISTRY: ${{ vars.IMAGE_REGISTRY }}
          USERNAME: ${{ secrets.REGISTRY_USERNAME || github.actor }}
          PASSWORD: ${{ secrets.REGISTRY_PASSWORD || github.token }}
        run: echo "$PASSWORD" | docker login "${REGISTRY%%/*}" --username "$USERNAME" --password-stdin
      - id: build
        uses: docker/build-push-action@v7
        with:
          context: .
          platforms: linux/${{ matrix.platform }}
          outputs: type=image,name=${{ vars.IMAGE_REGISTRY }}/queuebox,push-by-digest=true,push=true
          sbom: true
          provenance: mode=max
      - run: mkdir digests && touch "digests/${DIGEST#sha256:}"
        env: {DIGEST: "${{ steps.build.outputs.digest }}"}
      - uses: actions/upload-artifact@v6
        with: {name: "digest-${{ matrix.platform }}", path: digests}

  publish:
    needs: [prepare, binary, image]
    runs-on: ubuntu-24.04
    permissions: {contents: write, packages: write, id-token: write}
    env:
      REGISTRY: ${{ vars.IMAGE_REGISTRY }}
      VERSION: ${{ needs.prepare.outputs.version }}
    steps:
      - uses: actions/checkout@v6
      - run: .ci/release repository "$GITHUB_SERVER_URL/$GITHUB_REPOSITORY"
      - uses: docker/setup-buildx-action@v4
      - uses: azure/setup-helm@v4
        with: {version: v3.19.5}
      - uses: sigstore/cosign-installer@v3
      - *login
      - uses: actions/download-artifact@v7
        with: {pattern: "digest-*", path: digests, merge-multiple: true}
      - uses: actions/download-artifact@v7
        with: {pattern: "binary-*", path: files, merge-multiple: true}
      - name: Join and sign the image
        id: image
        run: |
          (cd digests && printf "$REGISTRY/queuebox@sha256:%s\n" *) | xargs docker buildx imagetools create --tag "$REGISTRY/queuebox:$VERSION"
          digest=$(docker buildx imagetools inspect "$REGISTRY/queuebox:$VERSION" --format '{{json .Manifest}}' | jq -r .digest)
          cosign sign --yes "$REGISTRY/queuebox@$digest"
          echo "digest=$digest" >> "$GITHUB_OUTPUT"
      - name: Package, push and sign the chart
        env: {DIGEST: "${{ steps.image.outputs.digest }}"}
        run: |
          .ci/release chart "$VERSION" "$REGISTRY/queuebox" "$DIGEST" files
          pushed=$(helm push "files/queuebox-$VERSION.tgz" "oci://$REGISTRY/charts" 2>&1 | tee /dev/stderr | sed -n 's/^Digest: //p')
          cosign sign --yes "$REGISTRY/charts/queuebox@$pushed"
      - name: List the crates in the program
        run: .ci/release sbom files
      - name: Pack the source, whose links lead to this repository
        run: .ci/release source files
      - name: Make the release
        env: {GH_TOKEN: "${{ github.token }}"}
        run: |
          .ci/release notes "$VERSION" > notes.md
          gh release create "$GITHUB_REF_NAME" --verify-tag --title "QueueBox $VERSION" --notes-file notes.md files/*
