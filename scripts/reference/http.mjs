// The HTTP API, as a reference page.
import { COMMON_RESPONSES, IDEMPOTENCY_HEADER, KEY_PARAMETER, PROBLEM, ROUTES, STATUSES } from "@rhea/gateway";
import { code, page, prose, range, table } from "./markdown.mjs";

/** @typedef {NonNullable<(typeof ROUTES)[number]["body"]>} Schema */
/** @typedef {{ name: string, place: string, schema: Schema, isRequired: boolean }} Field */

/** @type {(place: string, schemas: Record<string, Schema> | undefined, prefix?: string) => Field[]} */
const fieldsOf = (place, schemas = {}, prefix = "") =>
  Object.entries(schemas).flatMap(([name, schema]) => [
    { name: prefix + name, place, schema, isRequired: !(Symbol.for("TypeBox.Optional") in schema) },
    ...fieldsOf(place, schema["items"]?.properties, `${prefix}${name}[].`),
  ]);

/** @type {(route: (typeof ROUTES)[number]) => Field[]} */
const inputsOf = ({ query, headers, body }) => [
  ...fieldsOf("query", query),
  ...fieldsOf("header", headers),
  ...fieldsOf("body", body?.["properties"]),
];

/** @type {(route: (typeof ROUTES)[number]) => Field[]} */
const outputsOf = ({ responses }) =>
  Object.values(responses).flatMap(({ headers, body }) => [
    ...fieldsOf("header", headers),
    ...fieldsOf("body", (body?.["properties"]?.data?.contentSchema ?? body)?.properties),
  ]);

/** @type {(title: string, fields: Field[]) => string} */
const fieldsTable = (title, fields) =>
  table(
    [title, "In", "Values", "Description"],
    fields
      .filter(({ name }) => !name.endsWith("Base64") && name !== "keyEncoding")
      .map(({ name, place, schema, isRequired }) => [
        code(name) + (isRequired && title === "Request" ? " (required)" : ""),
        place,
        fields.some((other) => other.name === `${name}Base64`)
          ? "bytes"
          : (schema["enum"]?.map(code).join(", ") ??
            (code(schema["const"]) || range(schema["minimum"], schema["maximum"]) || schema["type"])),
        prose(schema.description ?? ""),
      ]),
  );

/** @type {(responses: typeof COMMON_RESPONSES) => string} */
const statusList = (responses) =>
  Object.entries(responses)
    .map(
      ([status, { description, body }]) => `- ${status}: ${prose(`${description} ${body?.description ?? ""}`).trim()}`,
    )
    .join("\n");

export function httpPage() {
  return page("HTTP API", "the routes in gateway/src/routes", [
    "Start with [the guide](../guides/http.md). A gateway serves this reference as OpenAPI 3.1 at `/openapi.json`.",
    `- \`{key}\`: ${KEY_PARAMETER.description} With \`?keyEncoding=base64url\`, it is base64url.\n` +
      "- A JSON field of the type bytes is a string. For bytes that are not UTF-8, its name ends in `Base64`.\n" +
      "- Every GET except a watch also works as HEAD.\n" +
      `- Every other method takes the header \`Idempotency-Key\`. ${IDEMPOTENCY_HEADER["Idempotency-Key"].description} "Retry" below is about requests without it.`,
    ...ROUTES.flatMap((route) => [
      `## ${route.summary}`,
      `    ${route.method} ${route.path}`,
      route.body?.description ? `Body: ${route.body.description}` : "",
      fieldsTable("Request", inputsOf(route)),
      statusList(route.responses),
      fieldsTable("Response", outputsOf(route)),
      `Retry: ${route.retry}`,
    ]),
    "## Errors",
    "Any call can fail with these statuses:",
    statusList(COMMON_RESPONSES),
    "An error's body is `application/problem+json`:",
    fieldsTable("Field", fieldsOf("", PROBLEM.properties)),
    "An unknown outcome has status 504, unless the `Idempotency-Key` has expired. Otherwise the code decides, and [codes](errors.md) that are not listed here have 503.",
    table(
      ["Code", "Status"],
      Object.entries(STATUSES)
        .sort((a, b) => a[1] - b[1])
        .map(([name, status]) => [code(name), String(status)]),
    ),
  ]);
}
