name: Test

on:
  push:
    branches: [main]
  pull_request:
  workflow_call:

permissions:
  contents: read

jobs:
  test:
    name: npm test, Node ${{ matrix.node }}
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    strategy:
      fail-fast: false
      matrix:
        node: [20, 22, 24]
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-node@v5
        with:
          node-version: ${{ matrix.node }}
          cache: npm
      - run: npm test

  # test:kube is missing here: its cluster needs Debian 12 with cgroup v1. .ci/run includes it.
  suite:
    name: npm run ${{ matrix.script }}
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    strategy:
      fail-fast: false
      matrix:
        script: [check, "check:workflows", conformance, "test:slow", "test:sim", "test:e2e", smoke, judges]
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # upgrade tests build earlier commits
          persist-credentials: false
      - uses: actions/setup-node@v5
        with:
          node-version: 24
          cache: npm
      - uses: actions/setup-go@v6
        with:
          go-version-file: e2e/etcd-programs/go.mod
          cache: false
      - name: Install actionlint
        if: matrix.script == 'check:workflows'
        run: go install github.com/rhysd/actionlint/cmd/actionlint@v1.7.12
      - name: Download etcd's raft transcripts
        if: matrix.script == 'conformance'
        working-directory: e2e/etcd-judges/etcd-robustness
        run: |
          go mod download go.etcd.io/raft/v3
          go list -m -f 'RAFT_TESTDATA={{.Dir}}' go.etcd.io/raft/v3 >>"$GITHUB_ENV"
      - name: Build etcd, etcdctl and etcdutl
        if: matrix.script == 'test:e2e'
        run: |
          go build -C e2e/etcd-programs -o "$RUNNER_TEMP/etcd/" tool
          ln -s server "$RUNNER_TEMP/etcd/etcd"
          echo "$RUNNER_TEMP/etcd" >>"$GITHUB_PATH"
      - run: npm run ${{ matrix.script }}
