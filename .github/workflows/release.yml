# Publishes a tag vX.Y.Z to this repository's own releases and container registry.
name: Release

on:
  push:
    tags: ["v[0-9]*"]

permissions:
  contents: read

jobs:
  test:
    uses: ./.github/workflows/ci.yml

  further:
    uses: ./.github/workflows/stages.yml
    with:
      stages: '["further-cases", "oldest-vault"]'
      minutes: 90

  build:
    strategy:
      matrix:
        # The build runs the image's own interpreter, so each architecture has its own machine.
        include:
          - {architecture: amd64, runner: ubuntu-24.04}
          - {architecture: arm64, runner: ubuntu-24.04-arm}
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-python@v7
        with:
          python-version: "3.15"
      - run: make release TAG="$GITHUB_REF_NAME"
      - uses: actions/upload-artifact@v7
        with:
          name: ${{ matrix.architecture }}
          path: dist/
          if-no-files-found: error

  publish:
    needs: [test, further, build]
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions:
      contents: write
      packages: write
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v8
        with:
          path: build/built
      - name: Push the image
        env:
          TOKEN: ${{ github.token }}
        run: |
          printf %s "$TOKEN" | docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin
          sh image/publish.sh "ghcr.io/${GITHUB_REPOSITORY,,}" "${GITHUB_REF_NAME#v}" dist build/built/*
      - name: Create the release
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          changelog=$GITHUB_SERVER_URL/$GITHUB_REPOSITORY/blob/$GITHUB_REF_NAME/CHANGELOG.md
          gh release create "$GITHUB_REF_NAME" dist/* --verify-tag --title "${GITHUB_REF_NAME#v}" \
            --notes "Image: \`$(cat dist/image.txt)\`. The [changelog]($changelog) has the steps to upgrade."
