# Publishes a version when its tag vVERSION is pushed. Cargo.toml and CHANGELOG.md must have that version.
# Started manually, it is a dry run: it builds and tests everything, keeps the files as the artifact "release",
# and pushes, signs and publishes nothing.
#
# The image and the chart go to the registry that the repository's variable IMAGE_REGISTRY names, with the owner's path:
# registry.example/owner. REGISTRY_USERNAME and REGISTRY_PASSWORD are needed where GITHUB_TOKEN may not push.
name: release
on:
  push: {tags: ["v*"]}
  workflow_dispatch:

permissions: {contents: read}

jobs:
  prepare:
    runs-on: ubuntu-24.04
    outputs: {version: "${{ steps.version.outputs.version }}"}
    steps:
      - uses: actions/checkout@v6
      - id: version
        if: github.event_name == 'push'
        env: {REGISTRY: "${{ vars.IMAGE_REGISTRY }}"}
        run: |
          [ -n "$REGISTRY" ] || { echo "::error::set the repository variable IMAGE_REGISTRY, such as registry.example/owner"; exit 1; }
          version=${GITHUB_REF_NAME#v}
          .ci/release notes "$version" > /dev/null
          echo "version=$version" >> "$GITHUB_OUTPUT"
      - name: Say what would stop a release
        if: github.event_name != 'push'
        env: {REGISTRY: "${{ vars.IMAGE_REGISTRY }}"}
        run: |
          [ -n "$REGISTRY" ] || echo "::warning::a release needs the repository variable IMAGE_REGISTRY"
          .ci/release notes "$(sed -n 's/^version: //p' charts/queuebox/Chart.yaml)" ||
              echo "::warning::a release needs the same version in Cargo.toml, Chart.yaml and CHANGELOG.md"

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
          - {target: x86_64-unknown-linux-gnu, runner: ubuntu-24.04, container: "rust:1.100-bookworm"}
          - {target: aarch64-unknown-linux-gnu, runner: ubuntu-24.04-arm, container: "rust:1.100-bookworm"}
          - {target: aarch64-apple-darwin, runner: macos-15, container: ""}
    runs-on: ${{ matrix.runner }}
    container: ${{ matrix.container }}
    permissions: {contents: read, id-token: write, attestations: write}
    steps:
      - uses: actions/checkout@v6
      - if: runner.os == 'Linux'
        run: apt-get update && apt-get install -y --no-install-recommends cmake pkg-config libssl-dev zlib1g-dev libdigest-sha-perl
      - if: runner.os == 'macOS'
        run: brew install cmake openssl@3 && rustup toolchain install 1.100 && rustup default 1.100
      # With OpenSSL inside, the program needs nothing that a fresh machine lacks.
      - name: Build
        env: {OPENSSL_STATIC: "1"}
        run: |
          case "$RUNNER_OS" in
              Linux) OPENSSL_LIB_DIR=/usr/lib/$(uname -m)-linux-gnu OPENSSL_INCLUDE_DIR=/usr/include ;;
              macOS) OPENSSL_DIR=$(brew --prefix openssl@3) ;;
          esac
          export OPENSSL_LIB_DIR OPENSSL_INCLUDE_DIR OPENSSL_DIR
          .ci/release program files
      - name: Deliver messages with the packed program
        run: |
          tar -xzf files/queuebox-*-${{ matrix.target }}.tar.gz -C "$RUNNER_TEMP" --strip-components=1
          cd "$RUNNER_TEMP" && ./queuebox demo
      - uses: actions/attest-build-provenance@v3
        if: github.event_name == 'push'
        with: {subject-path: "files/*.tar.gz"}
      - uses: actions/upload-artifact@v6
        with: {name: "binary-${{ matrix.target }}", path: files}

  # One image per architecture, each compiled on its own kind of machine; "join" joins them.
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
        if: github.event_name == 'push'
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
          outputs: type=image,name=${{ vars.IMAGE_REGISTRY || 'localhost' }}/queuebox,push-by-digest=true,push=${{ github.event_name == 'push' }}
          sbom: true
          provenance: mode=max
      - run: mkdir digests && touch "digests/${DIGEST#sha256:}"
        if: github.event_name == 'push'
        env: {DIGEST: "${{ steps.build.outputs.digest }}"}
      - uses: actions/upload-artifact@v6
        if: github.event_name == 'push'
        with: {name: "digest-${{ matrix.platform }}", path: digests}

  # The image gets the tag of the version only in "publish", after the files have passed their test.
  join:
    needs: [prepare, binary, image]
    runs-on: ubuntu-24.04
    permissions: {contents: read, packages: write}
    outputs: {digest: "${{ steps.image.outputs.digest }}"}
    steps:
      - uses: docker/setup-buildx-action@v4
      - *login
      - uses: actions/download-artifact@v7
        if: github.event_name == 'push'
        with: {pattern: "digest-*", path: digests, merge-multiple: true}
      - id: image
        if: github.event_name == 'push'
        env: {IMAGE: "${{ vars.IMAGE_REGISTRY }}/queuebox"}
        run: |
          for file in digests/*; do echo "$IMAGE@sha256:${file#*/}"; done | xargs docker buildx imagetools create --tag "$IMAGE:sha-$GITHUB_SHA"
          digest=$(docker buildx imagetools inspect "$IMAGE:sha-$GITHUB_SHA" --format '{{json .Manifest}}' | jq -er .digest)
          echo "digest=${digest:?}" >> "$GITHUB_OUTPUT"

  # This job runs the build tools of six languages, so it has no right to publish.
  files:
    needs: join
    runs-on: ubuntu-24.04
    env: {RUSTUP_TOOLCHAIN: "1.100"}
    steps:
      - uses: actions/checkout@v6
      - run: rustup toolchain install 1.100 --profile minimal
      - &helm
        uses: azure/setup-helm@v4
        with: {version: v3.19.5}
      - uses: actions/setup-go@v6
        with: {go-version: "1.27", cache: false}
      - uses: actions/setup-node@v6
        with: {node-version: "26"}
      - uses: actions/setup-python@v6
        with: {python-version-file: .python-version}
      - uses: actions/setup-java@v5
        with: {distribution: temurin, java-version: "25"}
      - run: .github/workflows/install-maven
      - uses: actions/setup-dotnet@v5
        with: {dotnet-version: "11.0.x"}
      - uses: mamba-org/setup-micromamba@v2
        with: {init-shell: none}
      - uses: actions/download-artifact@v7
        with: {pattern: "binary-*", path: "${{ runner.temp }}/programs", merge-multiple: true}
      - name: Make the release
        env: {IMAGE: "${{ vars.IMAGE_REGISTRY }}/queuebox", DIGEST: "${{ needs.join.outputs.digest }}"}
        run: |
          .ci/release all "$RUNNER_TEMP/release" --programs "$RUNNER_TEMP/programs" \
              --repository "$GITHUB_SERVER_URL/$GITHUB_REPOSITORY" ${DIGEST:+--image "$IMAGE@$DIGEST"}
      - name: Install it and deliver messages
        # With this variable, the test fails instead of skipping a part.
        env: {QUEUEBOX_CI_INNER: "1"}
        run: sudo apt-get update && .ci/release-test "$RUNNER_TEMP/release"
      - uses: actions/upload-artifact@v6
        with: {name: release, path: "${{ runner.temp }}/release"}

  publish:
    if: github.event_name == 'push'
    needs: [prepare, join, files]
    runs-on: ubuntu-24.04
    permissions: {contents: write, packages: write, id-token: write}
    env:
      REGISTRY: ${{ vars.IMAGE_REGISTRY }}
      VERSION: ${{ needs.prepare.outputs.version }}
      DIGEST: ${{ needs.join.outputs.digest }}
    steps:
      - uses: actions/checkout@v6
      - run: .ci/release repository "$GITHUB_SERVER_URL/$GITHUB_REPOSITORY"
      - uses: docker/setup-buildx-action@v4
      - *helm
      - uses: sigstore/cosign-installer@v3
      - *login
      - uses: actions/download-artifact@v7
        with: {name: release, path: files}
      - name: Tag and sign the image
        run: |
          docker buildx imagetools create --tag "$REGISTRY/queuebox:$VERSION" "$REGISTRY/queuebox@$DIGEST"
          cosign sign --yes "$REGISTRY/queuebox@$DIGEST"
      - name: Push and sign the chart
        run: |
          pushed=$(helm push "files/queuebox-$VERSION.tgz" "oci://$REGISTRY/charts" 2>&1 | tee /dev/stderr | sed -n 's/^Digest: //p')
          cosign sign --yes "$REGISTRY/charts/queuebox@$pushed"
      - name: Attach the files to a release
        env: {GH_TOKEN: "${{ github.token }}"}
        run: |
          .ci/release notes "$VERSION" > notes.md
          case "$VERSION" in *-*) prerelease=true ;; *) prerelease=false ;; esac
          gh release create "$GITHUB_REF_NAME" --verify-tag --prerelease="$prerelease" --title "QueueBox $VERSION" --notes-file notes.md files/*
