# From the top of the repository: docker build -f examples/deploy/Dockerfile -t raftcached .
ARG NODE_IMAGE=docker.io/library/node:26-bookworm-slim

FROM ${NODE_IMAGE} AS build
WORKDIR /build
COPY package.json package-lock.json prepare.mjs ./
RUN npm ci --ignore-scripts
COPY LICENSE README.md build.mjs tsconfig.json tsconfig.build.json ./
COPY bin bin
COPY docs docs
COPY src src
RUN npm pack && npm install --global --prefix /package ./raftcached-*.tgz

FROM ${NODE_IMAGE}
COPY --from=build /package /usr/local
COPY examples/deploy/image/ /usr/local/bin/
# A numeric ID, so that Kubernetes can verify that it is not root. This is the image's node user.
RUN install --directory --owner=1000 --group=1000 --mode=700 /data /cluster
USER 1000:1000
WORKDIR /data
VOLUME /data
# Node.js runs as PID 1: it receives signals directly, and has no child processes to reap.
ENTRYPOINT ["entrypoint"]
ENV RAFTCACHED_HEALTH_FILE=/dev/shm/raftcached-health
# A server loads all items before it is healthy.
HEALTHCHECK --interval=10s --start-period=30m CMD ["healthcheck"]
EXPOSE 11211
