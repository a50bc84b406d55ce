# Runs the stages of .ci/release that judge only counts and results. Those that depend on timing need a machine that does nothing else.
name: Weekly

on:
  schedule:
    - cron: "41 2 * * 0"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  stage:
    strategy:
      fail-fast: false
      matrix:
        stage: [large, instructions, full, simulation, upgrade, image, containers, openapi, crates, packages]
    runs-on: ubuntu-24.04
    timeout-minutes: 240
    steps:
      - uses: actions/checkout@v7
        with:
          # The upgrade builds earlier releases from the history, and `cargo install --git` cannot fetch from a shallow clone.
          fetch-depth: 0
          persist-credentials: false

      # ci.yml explains the container.
      - name: Run the stage on Debian
        run: |
          docker run --rm --init --privileged --volume "$PWD:/src" --volume /var/lib/docker --workdir /src rust:1.100-bookworm bash -c '
            git config --global --add safe.directory "*" &&
            .ci/release ${{ matrix.stage }}'
