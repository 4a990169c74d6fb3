# Pushing the tag vVERSION attaches the files of `npm run release` to a GitHub release.
# To push the image too, set the variable IMAGE_REPOSITORY (registry.example/team/rhea) and the secret REGISTRY_CREDENTIALS (user:password).
name: Release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  test:
    uses: ./.github/workflows/test.yml
    with:
      all: true

  release:
    needs: test
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions:
      contents: write
    env:
      IMAGE_REPOSITORY: ${{ vars.IMAGE_REPOSITORY || 'rhea' }}
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-node@v5
        with:
          node-version: 26
      - uses: mamba-org/setup-micromamba@v2 # downloads the pinned Node of the image
        with:
          init-shell: none
      - name: Install the cross compiler for LevelDB's binding
        run: sudo apt-get update && sudo apt-get install -y g++-aarch64-linux-gnu
      - name: Build the release
        run: npm run release -- "$RUNNER_TEMP/release" --expect-version "$GITHUB_REF_NAME" --image-repository "$IMAGE_REPOSITORY"
      - name: Push the image
        if: vars.IMAGE_REPOSITORY != ''
        env:
          CREDENTIALS: ${{ secrets.REGISTRY_CREDENTIALS }}
        run: |
          version=${GITHUB_REF_NAME#v}
          skopeo copy --dest-creds "$CREDENTIALS" \
            "docker-archive:$RUNNER_TEMP/release/rhea-image-$version.tar" "docker://$IMAGE_REPOSITORY:$version"
      - name: Create the GitHub release
        env:
          GH_TOKEN: ${{ github.token }}
        run: gh release create "$GITHUB_REF_NAME" --verify-tag --notes-file CHANGELOG.md "$RUNNER_TEMP"/release/*
