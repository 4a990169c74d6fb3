# The same image for those who have a container builder; images/README.md has the command.
# `npm run image` makes it without one, and is what the end-to-end tests run; this file is kept in step by hand and is not tested here.
ARG NODE_IMAGE
ARG BASE_IMAGE
FROM ${NODE_IMAGE} AS build
ARG NODE_IMAGE
ARG BASE_IMAGE
RUN for image in "$NODE_IMAGE" "$BASE_IMAGE"; do \
      case "$image" in *@sha256:*) ;; *) echo "$image: give it with its digest, NAME@sha256:..." >&2; exit 1 ;; esac; \
    done
WORKDIR /opt/rhea
COPY . .
RUN npm ci --ignore-scripts --no-audit --no-fund && npm run build
# What is left out is what images/packages.mjs and images/app-layers.mjs leave out.
RUN npm prune --omit=dev --ignore-scripts --no-audit --no-fund \
 && rm -rf embedded node_modules/@rhea/embedded sim testkit e2e bench examples docs scripts images charts crds .cache .ci node_modules/@rhea/sim node_modules/@rhea/testkit \
 && rm -rf api .github operator/dist/bin/rhea.js cli/dist/bin/kubectl-rhea.js \
 && find . -type d \( -name src -o -name testing \) -not -path '*/node_modules/*' -prune -exec rm -rf {} + \
 && find . -type f \( -name '*.ts' -o -name '*.map' -o -name '*.md' -o -name '*.tsbuildinfo' -o -name '*.test.js' \) -delete \
 && find node_modules/classic-level/prebuilds -mindepth 1 -maxdepth 1 -not -name "linux-$(node -p process.arch)" -exec rm -rf {} + \
 && rm -rf node_modules/classic-level/deps node_modules/@*/*/dist-es
RUN mkdir -p /out/bin /out/data/rhea /out/data/rhea-log \
 && for program in store:rhea-store pd:rhea-pd gateway:rhea-gateway operator:rhea-operator cli:rheactl; do \
      main="/opt/rhea/${program%%:*}/dist/bin/${program#*:}.js"; test -f "$main" || exit 1; \
      { echo '#!/usr/local/bin/node'; \
        echo 'for (const signal of ["SIGTERM", "SIGINT"]) {'; \
        echo '  process.on(signal, () => process.listenerCount(signal) === 1 && process.exit(143));'; \
        echo '}'; \
        echo "import(\"$main\");"; } >"/out/bin/${program#*:}"; \
    done; chmod 755 /out/bin/*

# A base with the C and C++ libraries of Debian 12 and nothing else: no shell, no package manager.
FROM ${BASE_IMAGE}
COPY --from=build /usr/local/bin/node /usr/local/bin/node
COPY --from=build /opt/rhea /opt/rhea
COPY --from=build /out/bin/ /usr/local/bin/
COPY --from=build --chown=65532:65532 /out/data/ /var/lib/
USER 65532:65532
WORKDIR /
ENV PATH=/usr/local/bin NODE_ENV=production UV_THREADPOOL_SIZE=16 GLIBC_TUNABLES=glibc.malloc.mmap_threshold=2097152:glibc.malloc.trim_threshold=8388608
