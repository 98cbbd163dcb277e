# The build context is the image's file tree. Each release has it as an archive, with this file in it:
#   docker build --tag kunci:0.5.0 - <kunci-0.5.0-image-tree.tar.gz
FROM scratch
COPY etc/ /etc/
# A builder that knows no platforms leaves this empty: give it --build-arg TARGETARCH=arm64 on ARM.
ARG TARGETARCH
COPY platforms/${TARGETARCH:-amd64}/ /usr/
# A new volume takes the owner of the directory that it is mounted on.
COPY --chown=65532:65532 writable/ /

USER 65532:65532
ENV PATH=/usr/bin KUNCI_DATA=/var/lib/kunci/data KUNCI_LISTEN=0.0.0.0:7400 KUNCI_PEER=0.0.0.0:7401
EXPOSE 7400 7401
HEALTHCHECK --interval=5s --timeout=3s --start-period=1m CMD ["/usr/bin/kunci", "ready"]
LABEL org.opencontainers.image.title=kunci org.opencontainers.image.licenses="MIT OR Apache-2.0"
ENTRYPOINT ["/usr/bin/kunci"]
CMD ["server"]
