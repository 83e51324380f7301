name: Test

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: '17 3 * * *'

permissions:
  contents: read

jobs:
  check:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-node@v4
        with: { node-version: 24, cache: npm }
      - run: npm run check
      - run: npm test

  # Pods are simulated here. Tests that need Linux or root are skipped, so the run is not strict.
  other-platforms:
    strategy:
      fail-fast: false
      matrix:
        os: [macos-15, ubuntu-24.04-arm]
    runs-on: ${{ matrix.os }}
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v4
        with: { fetch-depth: 0 }
      - uses: actions/setup-node@v4
        with: { node-version: 24, cache: npm }
      - if: runner.os == 'macOS'
        run: brew install kubernetes-cli
      - run: CI=false npm test -- --only unit,sim,slow,e2e

  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 240
    steps:
      - uses: actions/checkout@v4
        with: { fetch-depth: 0 }
      - uses: actions/setup-node@v4
        with: { node-version: 20 }
      # Ubuntu restricts the user namespaces that rootless clusters need.
      - run: sudo sysctl kernel.apparmor_restrict_unprivileged_userns=0
      # Root is needed for containers and apt. The copy keeps git and npm from seeing another user's files.
      - run: sudo cp -r . /opt/skedia
      - run: sudo env "PATH=$PATH" CI=true .ci/run
        working-directory: /opt/skedia
      - if: github.event_name == 'schedule'
        run: |
          sudo apt-get install -y --no-install-recommends qemu-user-static libstdc++6-arm64-cross
          sudo env "PATH=$PATH" CI=true npm run nightly
        working-directory: /opt/skedia
      - if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: logs
          path: /opt/skedia/.tap/logs
          include-hidden-files: true

  specifications:
    if: github.event_name == 'schedule'
    runs-on: ubuntu-24.04
    timeout-minutes: 240
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-node@v4
        with: { node-version: 24, cache: npm }
      - uses: actions/setup-java@v4
        with: { distribution: temurin, java-version: 21 }
      - run: gh release download v1.7.4 --repo tlaplus/tlaplus --pattern tla2tools.jar --dir "$RUNNER_TEMP"
        env:
          GH_TOKEN: ${{ github.token }}
      - run: npm run spec -- --tla2tools "$RUNNER_TEMP/tla2tools.jar"
      - if: failure()
        uses: actions/upload-artifact@v4
        with: { name: specifications, path: runs/spec }
