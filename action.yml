name: capsize
description: Test a Raft under faults. The verdict fails the job, the summary stands on its page, the report is kept as an artifact.
branding: {icon: anchor, color: red}
inputs:
  run:
    description: What follows "capsize", quoted as in a shell, e.g. "run --bin 'python3 raft.py'", or "campaign --runs 5"
    default: run
  artifact:
    description: Name of the artifact with the reports, histories and logs; "capsize-", the job and what makes it unique if left out
    default: ""
  packages:
    description: Python packages that your adapter imports, separated by spaces; they are installed beside capsize
    default: ""
  node-data:
    description: '"true" adds the data directories of the nodes to the artifact; they may contain keys'
    default: "false"
runs:
  using: composite
  steps:
    # capsize gets a Python and an environment of its own. The job's `python` stays; only `capsize` is added to its PATH.
    - id: python
      uses: actions/setup-python@v7
      with: {python-version: "3.14", update-environment: false}
    - id: install
      shell: bash
      env:
        PYTHON: "${{ steps.python.outputs.python-path }}"
        PACKAGES: "${{ inputs.packages }}"
      run: |
        set -f
        home="$RUNNER_TEMP/capsize"
        mkdir -p "$home/command"
        # setup-python's builds for Linux look for libpython at a fixed path. On other runners than GitHub's, it is elsewhere.
        lib="${PYTHON%/bin/*}/lib"
        built_for=$(LD_LIBRARY_PATH="$lib" "$PYTHON" -Ic 'import sysconfig; print(sysconfig.get_config_var("LIBDIR"))')
        if [ ! "$built_for" -ef "$lib" ]; then
          printf 'export LD_LIBRARY_PATH=%q"${LD_LIBRARY_PATH:+:$LD_LIBRARY_PATH}"\n' "$lib"
        fi > "$home/environment"
        . "$home/environment"
        "$PYTHON" -m venv "$home"
        "$home/bin/python" -m pip install --quiet --disable-pip-version-check -c "$GITHUB_ACTION_PATH/constraints.txt" "$GITHUB_ACTION_PATH"
        # Without the constraints: your packages may need other versions within capsize's ranges.
        [ -z "${PACKAGES// }" ] || "$home/bin/python" -m pip install --quiet --disable-pip-version-check $PACKAGES
        printf '#!/usr/bin/env bash\n. %q\nexec %q "$@"\n' "$home/environment" "$home/bin/capsize" > "$home/command/capsize"
        chmod +x "$home/command/capsize"
        echo "$home/command" >> "$GITHUB_PATH"
    - id: capsize
      shell: bash
      env:
        RUN: "${{ inputs.run }}"
        ARTIFACT: "${{ inputs.artifact }}"
        NODE_DATA: "${{ inputs.node-data }}"
        JOB: "${{ github.job }}-${{ strategy.job-index }}"
      run: |
        . "$RUNNER_TEMP/capsize/environment"
        # The runner signals only this process when the job is cancelled, so capsize must take its place.
        exec "$RUNNER_TEMP/capsize/bin/python" -I - <<'END'
        import argparse, os, secrets, shlex, sys
        try:
            words = shlex.split(os.environ["RUN"])
        except ValueError as error:
            sys.exit(f"capsize: the input 'run' is not quoted as in a shell ({error}): {os.environ['RUN']}")
        parser = argparse.ArgumentParser(add_help=False, allow_abbrev=False)
        parser.add_argument("--store", default="store")
        store = os.path.abspath(parser.parse_known_args(words)[0].store)
        name = os.environ["ARTIFACT"] or f"capsize-{os.environ['JOB']}-{secrets.token_hex(3)}"
        # The links called `latest` would add the last run twice more.
        paths = [store, f"!{store}/**/latest"]
        paths.append(f"!{store}/**/.*")  # with `--store .`, hidden files would include .git and .env
        if os.environ["NODE_DATA"] != "true":
            paths.append(f"!{store}/**/data/*.tar.gz")
        with open(os.environ["GITHUB_OUTPUT"], "a") as outputs:
            print(f"artifact={name}", "paths<<END-OF-PATHS", *paths, "END-OF-PATHS", sep="\n", file=outputs)
        os.execvp("capsize", ["capsize", *words])
        END
    - uses: actions/upload-artifact@v7
      if: always() && steps.capsize.outputs.artifact
      with:
        name: "${{ steps.capsize.outputs.artifact }}"
        path: "${{ steps.capsize.outputs.paths }}"
        include-hidden-files: true  # the store may be a folder such as .capsize
        if-no-files-found: ignore
