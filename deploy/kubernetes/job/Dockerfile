# A release's kunci is one static file, so it runs in any Linux image. One from `cargo xtask package` needs the C and C++ libraries of
# the machine that built it. Put your job's image in the place of Debian's.
FROM debian:12-slim
COPY --from=kunci:0.5.0 /usr/bin/kunci /usr/bin/kunci
