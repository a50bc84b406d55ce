# Publishes the packages and the image of a tag. deploy/publish has the logic, and `.ci/release publish` tests it.
name: Release

on:
  push:
    tags: ["v[0-9]*"]

permissions:
  contents: write
  packages: write

concurrency: ${{ github.workflow }}-${{ github.ref }}

jobs:
  publish:
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false

      - name: Install Rust
        run: rustup toolchain install 1.100 --profile minimal --component llvm-tools --no-self-update && rustup default 1.100

      # The dependencies' build scripts run here, before any step has the token.
      - name: Build the packages, and try them
        run: |
          deploy/package --pgo
          .ci/packages target/x86_64-unknown-linux-gnu/dist/ringhold

      - name: Publish
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
        run: |
          docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$GH_TOKEN"
          deploy/publish "$GITHUB_REF_NAME" "ghcr.io/$GH_REPO" --binary target/x86_64-unknown-linux-gnu/dist/ringhold
