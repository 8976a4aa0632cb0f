# The image of the bridge. `docker build` needs only a clone or its git URL, with either of Docker's
# builders. image/build.sh also fills in the labels.
#
# The base is any image with glibc and CPython 3.15 or newer, with the module venv. Nothing of it but
# the interpreter and the libraries that are needed gets into the second stage: no shell, no package
# manager, no pip.
ARG BASE=python:3.15-slim
FROM ${BASE} AS collected
COPY . /source
WORKDIR /source
# Where an index is that is not pip's own, and other options; neither gets into the second stage.
ARG PIP_INDEX_URL
ARG PIP_NO_INDEX
# Wheels that shall not come from the index are in build/image/wheels, if there are any.
ENV PIP_FIND_LINKS=/source/build/image/wheels PIP_ONLY_BINARY=:all: \
    PIP_QUIET=1 PIP_DISABLE_PIP_VERSION_CHECK=1 PIP_NO_CACHE_DIR=1 PATH=/build/tools/bin:${PATH}
RUN mkdir -p "$PIP_FIND_LINKS" \
 && python3 -m venv /build/tools \
 && pip install --no-compile --require-hashes -r requirements/wheel.txt \
 && pip install --no-compile --require-hashes -r requirements/run.txt --target /build/packages
# The build has no git, so the commit for `vault-bridge --version` comes from outside.
ARG REVISION=unknown
RUN if [ "$REVISION" != unknown ]; then \
      echo "$REVISION" | sed -E 's/^(.{8})[0-9a-f]*/\1/' >bridge/revision.txt; \
    fi \
 && hatchling build --target wheel --directory /build/wheel \
 && pip install --no-compile --no-index --no-deps --target /build/own /build/wheel/*.whl \
 && python3 -B image/collect.py /tree /build/packages /build/own

FROM scratch
COPY --from=collected /tree /
ARG BASE
ARG VERSION=unknown
ARG REVISION=unknown
LABEL org.opencontainers.image.title="vault-swarm-bridge" \
      org.opencontainers.image.description="Rotates Docker Swarm secrets from HashiCorp Vault or OpenBao." \
      org.opencontainers.image.licenses="Apache-2.0" \
      org.opencontainers.image.version="${VERSION}" \
      org.opencontainers.image.revision="${REVISION}" \
      org.opencontainers.image.base.name="${BASE}"
ENV PATH=/opt/vault-bridge/bin
# By number: a node can see that it is not root without reading the image's files.
USER 65532:65532
STOPSIGNAL SIGTERM
# It asks the running bridge; unhealthy is one that is stuck, never one that waits for a server.
HEALTHCHECK --interval=30s --timeout=30s --start-period=30s --retries=3 CMD ["vault-bridge", "health"]
ENTRYPOINT ["vault-bridge"]
CMD ["run"]
