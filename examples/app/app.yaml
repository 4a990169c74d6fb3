# Runs app.mjs as a Deployment that mounts the demo-client Secret: kubectl apply -f examples/app/app.yaml
# It uses the Rhea image, which includes Node and the client library, so there is nothing to build. For your own application, build
# an image that depends on @rhea/client and copy the `client` volume from here.
apiVersion: v1
kind: ConfigMap
metadata:
  name: rhea-app
data:
  app.mjs: |
    // A key-value store over HTTP: GET, PUT and DELETE of /KEY. It reads where the cluster is, and with what it may
    // connect, from the Secret NAME-client, which is mounted at RHEA_CLIENT_DIR. Certificates are read again when the
    // operator renews them.
    import { existsSync, readFileSync } from "node:fs";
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
      ...(existsSync(tls.caFile) ? { tls } : {}), // a cluster with tls.enabled: false has no certificates
    });

    async function answer(request) {
      const key = decodeURIComponent(new URL(request.url, "http://app").pathname.slice(1));
      if (key === "") return [200, "GET, PUT or DELETE /KEY\n"];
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
    server.listen(8080, () => console.log("app: serves on port 8080"));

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
  replicas: 2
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
          image: rhea:0.5.0
          command: [node, /opt/rhea/app/app.mjs]
          ports:
            - { name: http, containerPort: 8080 }
          readinessProbe:
            httpGet: { path: /, port: http }
            periodSeconds: 2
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
            secretName: demo-client
            defaultMode: 0440
        - name: program
          configMap:
            name: rhea-app
---
apiVersion: v1
kind: Service
metadata:
  name: rhea-app
spec:
  selector:
    app.kubernetes.io/name: rhea-app
  ports:
    - { name: http, port: 80, targetPort: http }
