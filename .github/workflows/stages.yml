# Runs stages of .ci/run as parallel jobs, for the other workflows.
name: Stages

on:
  workflow_call:
    inputs:
      stages:
        description: Names from `.ci/run --list`, as a JSON array
        type: string
        required: true
      minutes:
        description: Time limit of each stage
        type: number
        required: true

permissions:
  contents: read

jobs:
  stage:
    name: ${{ matrix.stage }}
    strategy:
      fail-fast: false
      matrix:
        stage: ${{ fromJSON(inputs.stages) }}
    runs-on: ubuntu-24.04
    timeout-minutes: ${{ inputs.minutes }}
    container:
      # The tests take their servers from Debian's packages, and start Docker engines of their own.
      image: python:3.15-slim-bookworm
      options: --privileged --cgroupns=host --init
    steps:
      - name: Install what the checkout and make need
        run: |
          apt-get -qq update
          apt-get -qq install -y --no-install-recommends ca-certificates git make procps
          git config --system --add safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0  # a test runs the code of an earlier release
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@v3  # for HashiCorp Vault
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      - run: .ci/run "$STAGE"
        env:
          STAGE: ${{ matrix.stage }}
