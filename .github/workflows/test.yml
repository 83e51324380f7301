name: Test

on:
  push:
    branches: [main]
  pull_request:
  workflow_dispatch:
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
        with: { node-version: 26, cache: npm }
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
        with: { node-version: 26, cache: npm }
      - if: runner.os == 'macOS'
        run: brew install kubernetes-cli
      - run: CI=false npm test -- --only unit,sim,slow,e2e

  # Each suite is a job of its own, so that a failure of one does not skip the other.
  test:
    strategy:
      fail-fast: false
      matrix:
        suite: ${{ fromJSON(contains('schedule workflow_dispatch', github.event_name) && '["ci", "nightly", "search"]' || '["ci"]') }}
    runs-on: ubuntu-24.04
    timeout-minutes: ${{ matrix.suite == 'ci' && 90 || 360 }}
    # A skipped test fails this run, so it uses Debian 12, where every test is known to work.
    container:
      image: node:26-bookworm
      options: --privileged --init --cgroupns=host
      # overlayfs cannot be stacked on the container's own.
      volumes: [/tmp, /var/tmp, /root, '/dev:/dev']
    steps:
      - uses: actions/checkout@v4
        with: { fetch-depth: 0 }
      - run: chown -R root:root .
      # The host restricts the user namespaces that rootless clusters need.
      - run: echo 0 > /proc/sys/kernel/apparmor_restrict_unprivileged_userns
      - uses: mamba-org/setup-micromamba@v2
        with:
          environment-name: upstream
          create-args: kubernetes-client kubernetes-server kubernetes-node kubernetes-helm
          micromamba-root-path: /opt/micromamba
      # The runner excuses the tests that need these programs, so their absence must fail here.
      - run: |
          for program in kubectl kube-apiserver kube-controller-manager kube-scheduler kubeadm helm; do
            install "/opt/micromamba/envs/upstream/bin/$program" /usr/local/bin/
          done
      - if: matrix.suite == 'ci'
        run: .ci/run
      - if: matrix.suite == 'nightly'
        run: |
          apt-get update
          apt-get install -y --no-install-recommends qemu-user-static libstdc++6-arm64-cross libatomic1-arm64-cross
          npm run nightly
      - if: matrix.suite == 'search'
        run: npm run sim -- --time 1h --keep-going .tap/logs
      - if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: logs-${{ matrix.suite }}
          path: .tap/logs
          include-hidden-files: true

  specifications:
    if: contains('schedule workflow_dispatch', github.event_name)
    runs-on: ubuntu-24.04
    timeout-minutes: 240
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-node@v4
        with: { node-version: 26, cache: npm }
      - uses: actions/setup-java@v4
        with: { distribution: temurin, java-version: 21 }
      - run: gh release download v1.7.4 --repo tlaplus/tlaplus --pattern tla2tools.jar --dir "$RUNNER_TEMP"
        env:
          GH_TOKEN: ${{ github.token }}
      - run: npm run spec -- --tla2tools "$RUNNER_TEMP/tla2tools.jar"
      - if: failure()
        uses: actions/upload-artifact@v4
        with: { name: specifications, path: runs/spec }
