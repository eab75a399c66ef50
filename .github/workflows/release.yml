# For a tag: programs, wheels, the chart and the site in a draft release, and the image in the repository's registry.
name: release

on:
  push:
    tags: ["v[0-9]*"]

permissions:
  contents: read

jobs:
  build:
    strategy:
      fail-fast: false
      matrix:
        include:
          - {runner: ubuntu-24.04, target: x86_64-unknown-linux-gnu, oldest: manylinux_2_28_x86_64}
          - {runner: ubuntu-24.04-arm, target: aarch64-unknown-linux-gnu, oldest: manylinux_2_28_aarch64}
          - {runner: macos-15, target: aarch64-apple-darwin}
    runs-on: ${{ matrix.runner }}
    # If macOS fails, the release goes without its files.
    continue-on-error: ${{ startsWith(matrix.runner, 'macos') }}
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - name: Compare the tag with the version
        run: |
          grep -Fx "version = \"${GITHUB_REF_NAME#v}\"" Cargo.toml
          grep -Fx "version: ${GITHUB_REF_NAME#v}" docs/containers/chart/Chart.yaml
      - run: scripts/release.sh dist
      - name: Install and try the programs and the wheel
        run: python3 paxos-tests/release/try_release.py dist
      - name: Try them with glibc 2.28 and Python 3.9
        if: matrix.oldest
        run: |
          docker run --rm --network none --volume "$PWD:/src:ro" "quay.io/pypa/$OLDEST" \
            python3.9 /src/paxos-tests/release/try_release.py /src/dist
        env:
          OLDEST: ${{ matrix.oldest }}
      - uses: actions/upload-artifact@v7
        with:
          name: ${{ matrix.target }}
          path: dist
          if-no-files-found: error

  packages:
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - name: Build each crate from its package
        run: cargo package --locked --workspace --exclude paxos-tests --exclude paxos-units
      - name: Pack the chart with the name of this release's image
        run: |
          sed -i "s|^image: .*|image: ghcr.io/${GITHUB_REPOSITORY,,}:$GITHUB_REF_NAME|" docs/containers/chart/values.yaml
          cp LICENSE-APACHE LICENSE-MIT docs/containers/chart
          helm package docs/containers/chart --destination dist
          helm template paxos dist/*.tgz >/dev/null
      - uses: actions/upload-artifact@v7
        with:
          name: chart
          path: dist
          if-no-files-found: error

  site:
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - name: Build the site, and try it in a browser
        run: |
          site=paxos-$GITHUB_REF_NAME-site
          scripts/site.sh "$site"
          paxos-tests/release/run_site.sh "$site"
          mkdir dist
          tar -czf "dist/$site.tar.gz" "$site"
      - uses: actions/upload-artifact@v7
        with:
          name: site
          path: dist
          if-no-files-found: error

  image:
    needs: [build, packages, site]
    strategy:
      matrix:
        include:
          - {runner: ubuntu-24.04, architecture: amd64}
          - {runner: ubuntu-24.04-arm, architecture: arm64}
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 60
    permissions:
      contents: read
      packages: write
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - run: |
          image=ghcr.io/${GITHUB_REPOSITORY,,}:$GITHUB_REF_NAME-$ARCHITECTURE
          docker build --file docs/containers/Containerfile --tag "$image" .
          docker run --rm "$image" sim --seeds 10
          docker run --rm --entrypoint bash "$image" -ec 'curl --version; jq --version; tar --version'
          docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$GH_TOKEN"
          docker push "$image"
        env:
          ARCHITECTURE: ${{ matrix.architecture }}
          GH_TOKEN: ${{ github.token }}

  publish:
    needs: image
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      contents: write
      packages: write
    env:
      GH_TOKEN: ${{ github.token }}
    steps:
      - name: Give both images one name
        run: |
          image=ghcr.io/${GITHUB_REPOSITORY,,}:$GITHUB_REF_NAME
          docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$GH_TOKEN"
          docker buildx imagetools create --tag "$image" "$image-amd64" "$image-arm64"
      - uses: actions/download-artifact@v8
        with:
          merge-multiple: true
      - run: |
          sha256sum -- *.tar.gz *.tgz *.whl >SHA256SUMS
          gh release create "$GITHUB_REF_NAME" --repo "$GITHUB_REPOSITORY" --draft --verify-tag --generate-notes ./*
