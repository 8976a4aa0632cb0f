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
      stages: '["test", "chaos", "servers", "delivery", "models", "guard", "vault", "macos"]'
      minutes: 60
