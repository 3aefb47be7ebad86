name: capsize
on: [push, pull_request]
permissions: {contents: read}
jobs:
  capsize:
    runs-on: ubuntu-latest
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-python@v7
        with: {python-version: "3.14"}
      - run: pip install "@SOURCE@"
@COMPOSE@      - run: capsize run --system @FOLDER@/system.toml@BACKEND@   # a test for each rule of Raft; writes a summary to the page of this job
      - run: capsize replay @FOLDER@/findings@BACKEND@   # fixed bugs: capsize shrink RUN --out @FOLDER@/findings/NAME.json
        if: ${{ !cancelled() && hashFiles('@FOLDER@/findings/**/*.json') != '' }}
      - uses: actions/upload-artifact@v7
        if: always()
        with:
          name: capsize-${{ github.job }}-${{ strategy.job-index }}   # unique for each job of a matrix
          path: |
            store
            !store/**/latest
            !store/**/data/*.tar.gz
