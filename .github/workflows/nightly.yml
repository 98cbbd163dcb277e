# Runs the exhaustive checks every night. This workflow has never run: see contributing/releasing.md.
name: nightly

on:
  schedule:
    - cron: "23 1 * * *"
  workflow_dispatch:

permissions:
  contents: read

defaults:
  run:
    working-directory: kunci

jobs:
  program:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    container: rust:1-bookworm
    steps:
      - uses: actions/checkout@d23441a48e516b6c34aea4fa41551a30e30af803 # v6.1.0
        with:
          # git refuses a checkout in the workspace itself, which belongs to another user than the container's.
          path: kunci
          persist-credentials: false
      - run: cargo xtask dist
      # An artifact doesn't keep the modes of its files.
      - run: tar --create --file shipped.tar target/shipped
      - uses: actions/upload-artifact@b7c566a772e6b6bfb58ed0dc250532a479d7789f # v6.0.0
        with:
          name: shipped
          path: kunci/shipped.tar
          retention-days: 7

  exhaustive:
    needs: program
    strategy:
      fail-fast: false
      matrix:
        job:
          - seeds
          - cells
          - models
          - fuzz
          - faults
          - upgrade
          - long-run
          - holders 1
          - holders 2
          - holders 3
          - clocks
          - search 1
          - search 2
          - search 3
          - search 4
          - foreign 1
          - foreign 2
          - foreign 3
          - foreign 4
          - foreign 5
          - fairness
          - memory
          - libraries
          - integrations
          - interfaces
          - crates
          - packages
          - arm
          - macos
          - portable
    runs-on: ubuntu-24.04
    # This only ends a job that hangs.
    timeout-minutes: 120
    # The checks make namespaces, mounts and control groups.
    container:
      image: rust:1-bookworm
      options: --privileged --init
    steps:
      - uses: actions/checkout@d23441a48e516b6c34aea4fa41551a30e30af803 # v6.1.0
        with:
          path: kunci
          # The upgrades build the last release.
          fetch-depth: 0
          persist-credentials: false
      - uses: ./kunci/.github/actions/tools
      - uses: actions/download-artifact@37930b1c2abaa49bbe596cd826c3c89aef350131 # v7.0.0
        with:
          name: shipped
      - run: tar --extract --file ../shipped.tar
      - run: cargo xtask exhaustive ${{ matrix.job }} --built target/shipped
