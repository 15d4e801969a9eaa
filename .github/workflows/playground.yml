# Publishes the playground with GitHub Pages. In the settings of the repository, the source of Pages must be Actions.
name: Playground
on:
  push:
    branches: [main]
  workflow_dispatch:
permissions:
  contents: read
  pages: write
  id-token: write
concurrency: pages
jobs:
  publish:
    runs-on: ubuntu-latest
    environment:
      name: github-pages
      url: ${{ steps.deploy.outputs.page_url }}
    steps:
      - uses: actions/checkout@v6
      - uses: actions/setup-go@v6
        with:
          go-version: "1.26" # with its newest patch
          check-latest: true
      - run: make playground
      - uses: actions/upload-pages-artifact@v5
        with:
          path: bin/playground
      - id: deploy
        uses: actions/deploy-pages@v5
