# When a release is published, its manual goes to GitHub Pages. A pre-release leaves the site as it is.
# A manual run is a rehearsal: it builds the site, and publishes nothing.
# Once, in the repository's settings: choose GitHub Actions as the source of Pages, and let tags v* deploy to the
# environment github-pages.
name: Publish the manual

on:
  release:
    types: [released]
  workflow_dispatch:

permissions:
  contents: read

concurrency: pages

jobs:
  build:
    runs-on: ubuntu-24.04
    container: debian:12
    steps:
      - run: apt-get update && apt-get install -y --no-install-recommends ca-certificates git mkdocs mkdocs-material
      - uses: actions/checkout@v7
      - run: BELLHOP_SOURCE_URL="$GITHUB_SERVER_URL/$GITHUB_REPOSITORY/blob/$GITHUB_REF_NAME" mkdocs build --strict
      - uses: actions/upload-pages-artifact@v5
        with:
          path: build/site

  deploy:
    needs: build
    if: github.event_name == 'release'
    runs-on: ubuntu-24.04
    permissions:
      pages: write
      id-token: write
    environment:
      name: github-pages
      url: ${{ steps.deploy.outputs.page_url }}
    steps:
      - id: deploy
        uses: actions/deploy-pages@v5
