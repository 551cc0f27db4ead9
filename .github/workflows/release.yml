# Pushing a version tag, such as v0.1.0 or v0.2.0-rc.1, tests the commit and attaches all builds to a GitHub release.
# Nothing is sent to npm, PyPI or an image registry.
name: Release

on:
  push:
    tags: ['v[0-9]+.[0-9]+.[0-9]+', 'v[0-9]+.[0-9]+.[0-9]+-rc.[0-9]+']

permissions:
  contents: read

jobs:
  test:
    uses: ./.github/workflows/ci.yml

  release:
    needs: test
    runs-on: ubuntu-24.04 # has buildah, helm, npm, pip and gh
    timeout-minutes: 60
    permissions:
      contents: write
    defaults:
      run:
        shell: bash
    env:
      TAG: ${{ github.ref_name }}
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version-file: go.mod
          cache: false

      - name: Build the archives and packages
        run: bash cmd/openclaw-edge/deploy/release.sh "$TAG" dist

      - name: Build the images
        run: |
          for arch in amd64 arm64; do # some versions of buildah set BUILDPLATFORM to the target, which would need emulation
            buildah bud --platform "linux/$arch" --build-arg BUILDPLATFORM=linux/amd64 --build-arg "VERSION=$TAG" \
              -f cmd/openclaw-edge/deploy/Containerfile -t "openclaw-edge:$TAG" .
            buildah push "openclaw-edge:$TAG" "docker-archive:dist/openclaw-edge-image_${TAG#v}_$arch.tar:localhost/openclaw-edge:$TAG"
          done

      - name: Build the Helm chart
        run: |
          helm package cmd/openclaw-edge/deploy/chart --version "${TAG#v}" --app-version "$TAG" --destination dist
          mv "dist/openclaw-edge-${TAG#v}.tgz" "dist/openclaw-edge-chart-${TAG#v}.tgz" # the npm package has the same name

      - name: Build the npm package
        working-directory: node/client/js
        run: |
          npm version "${TAG#v}" --no-git-tag-version --allow-same-version
          npm pack --pack-destination ../../../dist

      - name: Build the wheel
        working-directory: node/client/python
        run: |
          sed -i "s/^version = .*/version = \"${TAG#v}\"/" pyproject.toml
          python3 -m pip wheel --no-deps --wheel-dir ../../../dist .

      - name: Write the checksums
        working-directory: dist
        run: |
          for file in *~*; do [[ ! -e $file ]] || mv "$file" "${file//\~/.}"; done # as GitHub renames a release candidate's deb and rpm
          sha256sum openclaw* >checksums.txt

      - name: Attach the files to the release
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
        run: |
          if gh release view "$TAG" >/dev/null; then # it was created in the browser, or by an earlier attempt
            gh release upload "$TAG" dist/* --clobber
          else
            flags=(--verify-tag --generate-notes)
            [[ $TAG != *-rc.* ]] || flags+=(--prerelease)
            gh release create "$TAG" dist/* "${flags[@]}"
          fi
