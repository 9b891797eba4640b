name: Release

on:
  push:
    tags: ['v*']

permissions:
  contents: read

jobs:
  checks:
    uses: ./.github/workflows/test.yml

  packages:
    strategy:
      matrix:
        os: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.os }}
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-node@v5
        with:
          node-version-file: .node-version
      - name: Compare the tag with the version
        run: test "$GITHUB_REF_NAME" = "v$(node -p "require('./package.json').version")"
      - run: npm ci
      - run: npm run package -- --release
        env:
          # Ubuntu's default is zstd, which Debian 11 cannot unpack.
          DPKG_DEB_COMPRESSOR_TYPE: xz
      - uses: actions/upload-artifact@v4
        with:
          name: ${{ matrix.os }}
          path: packages/

  publish:
    needs: [checks, packages]
    runs-on: ubuntu-latest
    timeout-minutes: 40
    permissions:
      contents: write
      packages: write
    steps:
      - uses: actions/checkout@v5
      - uses: docker/setup-qemu-action@v3
      - uses: docker/setup-buildx-action@v3
      - uses: docker/login-action@v3
        with:
          registry: ghcr.io
          username: ${{ github.actor }}
          password: ${{ github.token }}
      - name: Build and push the image
        run: |
          docker buildx build --push --platform linux/amd64,linux/arm64 --file examples/deploy/Dockerfile \
            --tag "ghcr.io/${GITHUB_REPOSITORY,,}:${GITHUB_REF_NAME#v}" .
      - uses: azure/setup-helm@v4
      - name: Package and push the chart
        run: |
          version=${GITHUB_REF_NAME#v}
          sed -i "s|^image: ''$|image: ghcr.io/${GITHUB_REPOSITORY,,}:$version|" examples/deploy/chart/values.yaml
          helm lint --strict examples/deploy/chart --set 'keep={session:}'
          helm package examples/deploy/chart --version "$version" --app-version "$version" --destination packages
          helm registry login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$GH_TOKEN"
          helm push "packages/raftcached-$version.tgz" "oci://ghcr.io/${GITHUB_REPOSITORY_OWNER,,}/charts"
        env:
          GH_TOKEN: ${{ github.token }}
      - uses: actions/download-artifact@v4
        with:
          path: packages
          merge-multiple: true
      - name: Publish the packages
        working-directory: packages
        run: |
          sha256sum raftcached* > SHA256SUMS
          gh release create "$GITHUB_REF_NAME" --verify-tag --generate-notes raftcached* SHA256SUMS
        env:
          GH_TOKEN: ${{ github.token }}
