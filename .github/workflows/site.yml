# Publishes the site of a release on GitHub Pages. It runs only by hand, so a fix of an old release replaces no newer manual.
name: site

on:
  workflow_dispatch:
    inputs:
      tag:
        description: The tag of a published release
        required: true

permissions:
  contents: read

concurrency:
  group: site

jobs:
  publish:
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      contents: read
      id-token: write
      pages: write
    environment:
      name: github-pages
      url: ${{ steps.pages.outputs.page_url }}
    steps:
      - run: |
          gh release download "$TAG" --repo "$GITHUB_REPOSITORY" --pattern 'paxos-*-site.tar.gz' --output site.tar.gz
          mkdir site
          tar -xzf site.tar.gz -C site --strip-components 1
        env:
          GH_TOKEN: ${{ github.token }}
          TAG: ${{ inputs.tag }}
      - uses: actions/upload-pages-artifact@v5
        with:
          path: site
      - id: pages
        uses: actions/deploy-pages@v5
