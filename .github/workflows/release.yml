# Publishes a GitHub release to PyPI. To switch it on: at PyPI, name this repository and this file as a trusted publisher;
# here, set the repository variable PUBLISH_TO_PYPI to yes.
name: release
on:
  release: {types: [published]}
permissions: {contents: read}
jobs:
  pypi:
    if: vars.PUBLISH_TO_PYPI == 'yes'
    runs-on: ubuntu-latest
    environment: pypi
    permissions: {id-token: write, contents: read}
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-python@v7
      - run: pip install build && python -m build
      - name: The tag is the version
        run: test -e "dist/capsize-${TAG#v}.tar.gz"
        env: {TAG: "${{ github.event.release.tag_name }}"}
      - name: What was built runs
        run: pip install dist/*.whl && cd /tmp && capsize --version && capsize run --backend local --time-limit 10
      - uses: pypa/gh-action-pypi-publish@release/v1
