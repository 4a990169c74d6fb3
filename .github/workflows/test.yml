name: Test

on:
  push:
    branches: [main]
  pull_request:
  workflow_call:
    inputs:
      all:
        description: Run `npm run test:all` instead of `.ci/run`.
        type: boolean
        default: false
      seed:
        description: Replaces the fixed seed of `.ci/run`.
        type: string
        default: ""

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
        node: ["26.10", "26"]
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-node@v5
        with:
          node-version: ${{ matrix.node }}
          cache: npm
      - run: npm test

  # This job provides only the prerequisites of .ci/install, which .ci/run calls.
  ci:
    name: ${{ inputs.all && 'npm run test:all' || '.ci/run' }}
    runs-on: ubuntu-24.04
    timeout-minutes: ${{ inputs.all && 240 || 90 }}
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # upgrade tests build earlier commits
          persist-credentials: false
      - uses: actions/setup-node@v5
        with:
          node-version: 26 # .ci/install adds the image's
      - uses: actions/setup-python@v6
        with:
          python-version-file: .python-version
      - uses: actions/setup-go@v6
        with:
          go-version-file: e2e/etcd-programs/go.mod
          cache: false
      - uses: actions/setup-java@v5
        with:
          distribution: temurin
          java-version: 25
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - name: Install Maven 3.10 with the runner's Maven
        run: |
          mvn -q --strict-checksums dependency:copy -Dartifact=org.apache.maven:apache-maven:3.10.3:tar.gz:bin "-DoutputDirectory=$RUNNER_TEMP"
          tar -xzf "$RUNNER_TEMP/apache-maven-3.10.3-bin.tar.gz" -C "$RUNNER_TEMP"
          echo "$RUNNER_TEMP/apache-maven-3.10.3/bin" >>"$GITHUB_PATH"
      - name: Test as root, which Kubernetes and the disk fault tests need
        env:
          DEBIAN_MIRROR: ${{ vars.DEBIAN_MIRROR }}
          COMMAND: ${{ inputs.all && 'npm run test:all' || '.ci/run' }}
          DEFAULT_SEED: ${{ inputs.seed }}
        run: |
          sudo -H git config --global --add safe.directory '*'
          sudo -H env "PATH=$PATH" "DEBIAN_MIRROR=$DEBIAN_MIRROR" ${DEFAULT_SEED:+"DEFAULT_SEED=$DEFAULT_SEED"} bash -c "$COMMAND"
