# For a tag such as v0.6.0: builds the tarballs, the Debian packages and the image, and attaches them to the draft of a release.
name: release

on:
  push:
    tags: ["v[0-9]*"]

permissions:
  contents: read

jobs:
  build:
    name: ${{ matrix.what }} on Debian ${{ matrix.debian }}
    strategy:
      matrix:
        include:
          - {debian: 12, what: test-tarball}
          - {debian: 12, what: deb}
          - {debian: 13, what: image} # and the packages in it
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    container:
      image: debian:${{ matrix.debian }}
      options: --privileged --init # the image and the tests need roots and namespaces of their own
    defaults:
      run:
        shell: bash
    env:
      LANG: C.UTF-8
      DEBIAN: ${{ matrix.debian }}
      WHAT: ${{ matrix.what }}
    steps:
      # The files get the time of the commit, which only git knows.
      - name: Install git
        run: |
          apt-get update -q
          apt-get install -y -q --no-install-recommends ca-certificates git
          git config --system --add safe.directory "$GITHUB_WORKSPACE"

      - uses: actions/checkout@v6
        with:
          persist-credentials: false

      - name: The tag names this version
        run: grep -F "project(lockstep VERSION ${GITHUB_REF_NAME#v} " CMakeLists.txt

      - run: ./dev package "$WHAT"

      # The packages for both releases of Debian have the same names.
      - name: Collect the files
        run: |
          shopt -s nullglob
          mkdir release
          for file in build/package/*.{tar.gz,sha256,oci.tar}; do cp "$file" release; done
          for file in build/package/*.deb; do cp "$file" "release/$(basename "$file" .deb)_debian$DEBIAN.deb"; done

      - uses: actions/upload-artifact@v6
        with:
          name: ${{ matrix.what }}
          path: release
          if-no-files-found: error

  draft:
    needs: build
    runs-on: ubuntu-24.04
    permissions:
      contents: write
    env:
      GH_TOKEN: ${{ github.token }}
      GH_REPO: ${{ github.repository }}
    steps:
      - uses: actions/download-artifact@v7
        with:
          merge-multiple: true
      - run: |
          sha256sum -- *.tar.gz *.deb *.oci.tar >SHA256SUMS
          gh release create "$GITHUB_REF_NAME" --draft --verify-tag --title "Lockstep ${GITHUB_REF_NAME#v}" \
            --notes "See CHANGELOG.md." ./*
