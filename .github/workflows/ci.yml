# Runs .ci/run, which defines every check. Change the checks there, not here.
name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  groups:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    outputs:
      names: ${{ steps.list.outputs.names }}
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false

      - name: List the groups of stages
        id: list
        run: |
          names="$(.ci/run --groups)"
          echo "names=$(jq -Rnc '[inputs]' <<<"$names")" >>"$GITHUB_OUTPUT"

  # Each group has a machine of its own, so that no build starves a test of availability.
  ci:
    needs: groups
    strategy:
      fail-fast: false
      matrix:
        group: ${{ fromJSON(needs.groups.outputs.names) }}
    runs-on: ubuntu-24.04
    timeout-minutes: 240
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false

      # The workspace's own crates are compiled again after each checkout, so the cache changes only with the dependencies.
      - uses: actions/cache@v5
        with:
          path: ~/ci-cache
          key: ci-${{ matrix.group }}-${{ hashFiles('Cargo.lock', 'Cargo.toml', '.ci/requirements.txt', '.github/workflows/ci.yml') }}

      # .ci/run installs Helm, actionlint and a current Compose with micromamba, and otherwise skips their checks.
      - uses: mamba-org/setup-micromamba@v3
        with:
          micromamba-binary-path: ${{ runner.temp }}/bin/micromamba
          init-shell: none

      # .ci/run needs root on Debian. The container is privileged because the tests start a Docker daemon of their own, whose storage
      # must be a volume.
      - name: Run the group's stages on Debian
        run: |
          docker run --rm --init --privileged --volume "$PWD:/src" --volume /var/lib/docker --workdir /src \
            --volume ~/ci-cache/ringhold:/root/.cache/ringhold --volume ~/ci-cache/registry:/usr/local/cargo/registry \
            --volume "$RUNNER_TEMP/bin/micromamba:/usr/local/bin/micromamba:ro" \
            rust:1.100-bookworm bash -c '
            git config --global --add safe.directory /src &&
            rustup component add clippy rustfmt &&
            .ci/run --group ${{ matrix.group }}'
          sudo chown -R "$USER" ~/ci-cache

  # The README's tests on Apple silicon and on Linux for Arm.
  test:
    strategy:
      fail-fast: false
      matrix:
        runner: [macos-15, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false

      - name: Install Rust
        run: rustup toolchain install 1.100 --profile minimal --no-self-update && rustup default 1.100

      - run: cargo test --workspace --locked --no-fail-fast
