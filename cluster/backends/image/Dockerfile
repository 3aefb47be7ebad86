# A node: a plain Debian host with Python and the tools that faults need. The system under test is uploaded into it.
ARG BASE=debian:trixie-slim
FROM ${BASE}
# Packages are fetched only when the base does not have everything yet (base.sh builds one that has).
RUN for tool in python3 ip iptables ps mkfs.ext4 losetup; do \
      command -v "$tool" >/dev/null || missing="$missing $tool"; \
    done; \
    if [ -n "$missing" ]; then \
      apt-get update && \
      DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends \
        python3 iproute2 iptables procps e2fsprogs mount util-linux && \
      rm -rf /var/lib/apt/lists/*; \
    fi
# Shifted clocks need libfaketime. If this fails, the controller uploads its own copy to the nodes.
RUN ls /usr/lib/*/faketime/libfaketimeMT.so.1 >/dev/null 2>&1 || { \
      apt-get -o Acquire::Retries=0 -o Acquire::http::Timeout=10 update && \
      DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends libfaketime && \
      rm -rf /var/lib/apt/lists/*; \
    } || echo "libfaketime could not be installed"
COPY agent.zip /capsize/
RUN python3 -m zipfile -e /capsize/agent.zip /capsize/agent && python3 -m compileall -q /capsize/agent
