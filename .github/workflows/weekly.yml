# The tests that take too long for each commit, and the models on seeds that have not been played yet.
name: Weekly

on:
  schedule:
    - cron: "23 2 * * 0"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  test:
    uses: ./.github/workflows/stages.yml
    with:
      stages: '["further-cases", "oldest-vault", "long-servers", "long-models", "days", "backends", "engines"]'
      minutes: 350
