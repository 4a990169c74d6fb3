# Runs app.mjs as a Deployment that mounts the Secret of the user app. README.md creates that user.
# It uses the Rhea image, which includes Node and the client library, so there is nothing to build. For your own application, build
# an image that depends on @rhea/client and copy the `client` volume from here.
apiVersion: v1
kind: ConfigMap
metadata:
  name: rhea-app
data:
  app.mjs: |
    // A key-value store over HTTP: GET, PUT and DELETE of /KEY, stored as app/KEY. It reads where the cluster is, and with
    // what it may connect, from the Secret of the user app, which is mounted at RHEA_CLIENT_DIR. Certificates are read
    // again when the operator renews them.
    import { readFileSync } from "node:fs";
    import { createServer } from "node:http";
    import { join } from "node:path";
    import process from "node:process";
    import { connect } from "@rhea/client";

    const directory = process.env.RHEA_CLIENT_DIR ?? "/etc/rhea/client";
    const read = (name) => readFileSync(join(directory, name), "utf8").trim();

    const file = (name) => join(directory, name);
    const tls = { caFile: file("ca.crt"), certFile: file("tls.crt"), keyFile: file("tls.key") };
    const kv = await connect({
      pd: read("addresses").split(","),
      stores: JSON.parse(read("cluster.json")).stores, // for a start while PD is down
      clusterId: Number(read("clusterId")),
      tls,
    });

    async function answer(request) {
      const path = decodeURIComponent(new URL(request.url, "http://app").pathname);
      if (path === "/") return [200, "GET, PUT or DELETE /KEY\n"];
      const key = `app${path}`;
      switch (request.method) {
        case "GET": {
          const value = await kv.get(key);
          return value === undefined ? [404, `${key}: no value\n`] : [200, value];
        }
        case "PUT":
          await kv.put(key, Buffer.concat(await request.toArray()));
          return [204, ""];
        case "DELETE":
          await kv.delete(key);
          return [204, ""];
        default:
          return [405, "GET, PUT or DELETE\n"];
      }
    }

    const server = createServer((request, response) => {
      answer(request)
        .catch((error) => [503, `${error.code ?? "INTERNAL"}: ${error.message}\n`])
        .then(([status, body]) => response.writeHead(status).end(body));
    });
    // It has no login, so only this pod and `kubectl port-forward` may reach it.
    server.listen(8080, "127.0.0.1", () => console.log("app: serves on port 8080"));

    process.once("SIGTERM", () => {
      server.close(() => void kv.close());
      server.closeIdleConnections();
    });
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: rhea-app
  labels:
    app.kubernetes.io/name: rhea-app
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: rhea-app
  template:
    metadata:
      labels:
        app.kubernetes.io/name: rhea-app
    spec:
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        seccompProfile: { type: RuntimeDefault }
      containers:
        - name: app
          image: rhea:0.7.0
          command: [node, /opt/rhea/app/app.mjs]
          startupProbe: # the kubelet cannot reach the pod's loopback address
            exec:
              command: [node, -e, "fetch('http://127.0.0.1:8080/')"]
            periodSeconds: 2
            timeoutSeconds: 10
            failureThreshold: 60
          resources:
            requests: { cpu: 50m, memory: 64Mi }
            limits: { memory: 256Mi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: client, mountPath: /etc/rhea/client, readOnly: true }
            - { name: program, mountPath: /opt/rhea/app, readOnly: true } # next to the image's node_modules
      volumes:
        - name: client
          secret:
            secretName: demo-user-app
            defaultMode: 0440
        - name: program
          configMap:
            name: rhea-app
