import { MEMBER_CONFIG, type ConfigSchema } from "@rhea/common";

/** The longest time after which a watch checks its login again. */
export const MAX_LOGIN_CHECK_MS = 60_000;

/**
 * The gateway's settings for TLS and logins. No key may have a default: a value for any of them turns TLS on
 * (create-authenticator.ts).
 */
export const AUTH_CONFIG = {
  "tls.caFile": {
    type: "string",
    isPath: true,
    doc: "PEM file of the CAs to verify client certificates with; TLS needs all three files, usersDir and clusterId",
  },
  "tls.certFile": MEMBER_CONFIG["tls.certFile"],
  "tls.keyFile": MEMBER_CONFIG["tls.keyFile"],
  "tls.extraCertFile": {
    type: "string",
    isPath: true,
    doc: "PEM file of a second server certificate, for clients that ask for one of its names; reloaded when it changes",
  },
  "tls.extraKeyFile": { type: "string", isPath: true, doc: "PEM file of the second certificate's private key" },
  usersDir: {
    type: "string",
    isPath: true,
    doc: "folder with users.json and any users-N.json, the stores' ca.crt, each user-NAME.crt and user-NAME.key, and any subjects.json, issuers.json and login-ca.crt; reloaded when they change",
  },
  "tokenReview.audience": { type: "string", doc: "accept Kubernetes ServiceAccount tokens for this audience" },
  "tokenReview.url": { type: "string", doc: "https URL of the Kubernetes API server; default: that of the pod" },
  "tokenReview.credentialsDir": {
    type: "string",
    isPath: true,
    doc: "folder with the API server's ca.crt and a token that may create TokenReviews; default: that of the pod",
  },
} as const satisfies ConfigSchema;
