name: CI

on:
  push:
    branches: [main]
  pull_request:
  workflow_call:  # before a release

permissions:
  contents: read

concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: true

jobs:
  test:
    uses: ./.github/workflows/stages.yml
    with:
      # A named stage runs in full, so no test waits for its turn here.
      stages: '["test", "chaos", "servers", "delivery", "simulations", "guard", "vault", "macos"]'
      minutes: 60
