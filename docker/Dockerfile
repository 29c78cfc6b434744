# Builds the program with the Swift image and runs it on Debian slim; no toolchain in the result.
FROM swift:6.3-bookworm AS build
RUN apt-get update \
 && apt-get install -y --no-install-recommends libcurl4-openssl-dev libssl-dev libnghttp2-dev pkg-config \
 && rm -rf /var/lib/apt/lists/*
WORKDIR /src
COPY Package.swift ./
COPY openapi ./openapi
COPY Sources ./Sources
COPY Tests ./Tests
# Omits debug information to speed up the build, but keeps symbol names for readable stack traces.
RUN swift build -c release --static-swift-stdlib -debug-info-format none --product parley \
 && install -D "$(swift build -c release --static-swift-stdlib --show-bin-path)/parley" /out/parley \
 && strip --strip-debug /out/parley

FROM debian:bookworm-slim
RUN apt-get update \
 && apt-get install -y --no-install-recommends ca-certificates curl libcurl4 libnghttp2-14 libssl3 tzdata \
 && rm -rf /var/lib/apt/lists/* /var/cache/apt/* /var/log/apt /var/log/dpkg.log \
 && useradd --system --uid 970 --user-group --home-dir /var/lib/parley --create-home --shell /usr/sbin/nologin parley
COPY --from=build /out/parley /usr/local/bin/parley
USER 970:970
WORKDIR /var/lib/parley
ENV PARLEY_DATA_DIR=/var/lib/parley/data PARLEY_LISTEN=0.0.0.0:7070 PARLEY_ENDPOINTS=http://127.0.0.1:7070
EXPOSE 7070/tcp 7070/udp
STOPSIGNAL SIGTERM
HEALTHCHECK --interval=2s --timeout=2s --start-period=5s --retries=15 \
  CMD curl -fsS --noproxy '*' -m 2 -o /dev/null http://127.0.0.1:7070/readyz || exit 1
ENTRYPOINT ["/usr/local/bin/parley"]
CMD ["serve"]
