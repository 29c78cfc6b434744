# Builds the programs with the Swift image and runs them on Debian slim; no toolchain in the result.
FROM swift:6.3-bookworm AS build
RUN apt-get update \
 && apt-get install -y --no-install-recommends libcurl4-openssl-dev libssl-dev libnghttp2-dev libyaml-dev pkg-config \
 && rm -rf /var/lib/apt/lists/*
WORKDIR /src
COPY Package.swift ./
COPY openapi ./openapi
COPY Sources ./Sources
COPY Tests ./Tests
COPY .ci/build .ci/cache.sh ./.ci/
RUN bash .ci/build

FROM debian:bookworm-slim
RUN apt-get update \
 && apt-get install -y --no-install-recommends ca-certificates curl libcurl4 libnghttp2-14 libssl3 libyaml-0-2 tini tzdata \
 && rm -rf /var/lib/apt/lists/* /var/cache/apt/* /var/log/apt /var/log/dpkg.log \
 && useradd --system --uid 970 --user-group --home-dir /var/lib/parley --create-home --shell /usr/sbin/nologin parley
COPY --from=build /src/.build-release/bin/parley* /usr/local/bin/
COPY --from=build /src/.build-release/bin/*.so /usr/local/lib/parley/
COPY docker/entrypoint.sh /usr/local/bin/start-parley
USER 970:970
WORKDIR /var/lib/parley
ENV PARLEY_DATA_DIR=/var/lib/parley/data PARLEY_LISTEN=0.0.0.0:7070 PARLEY_ENDPOINTS=http://127.0.0.1:7070
EXPOSE 7070/tcp 7070/udp
STOPSIGNAL SIGTERM
# The first node of `parley dev` has the port 7071.
HEALTHCHECK --interval=2s --timeout=2s --start-period=5s --retries=15 \
  CMD if grep -qaP 'parley\0dev\0' /proc/1/cmdline; then port=7071; else port=7070; fi; \
      curl -fsS --noproxy '*' -m 2 -o /dev/null http://127.0.0.1:$port/readyz || exit 1
ENTRYPOINT ["/usr/local/bin/start-parley"]
CMD ["serve"]
