//! Adds to the derived OpenAPI document what is the same everywhere: the constraints on values, the error responses and the
//! response headers.
//!
//! A constraint applies to every field or parameter of its name, with a few exceptions. The policy's limits are left out,
//! because they can change.

use kunci_types::{AccessRight, LockSet, ModeName, Permits, Revision};
use serde_json::{Value, json};

/// Text without control characters, and without white space at its ends.
const NAME: &str = r"^[^\x00-\x20\x7f-\xa0]([^\x00-\x1f\x7f-\x9f]*[^\x00-\x20\x7f-\xa0])?$";
/// Text without control characters.
const PREFIX: &str = r"^[^\x00-\x1f\x7f-\x9f]*$";
/// A name in a certificate, with its kind.
const IDENTITY: &str = r"^(dns|uri|email):[^\x00-\x1f\x7f-\x9f]*[^\x00-\x20\x7f-\xa0]$";
/// `host:port`.
const ADDRESS: &str = r"^([A-Za-z0-9._-]{1,253}|\[[0-9a-f:.]+\]):([1-9][0-9]{0,3}|[1-5][0-9]{4}|6[0-4][0-9]{3}|65[0-4][0-9]{2}|655[0-2][0-9]|6553[0-5])$";
/// Milliseconds since 1970, or a time since then in RFC 3339.
const TIME: &str = concat!(
    "^([0-9]{1,15}|((19[7-9][0-9]|[2-8][0-9]{3})-",
    "((0[1-9]|1[0-2])-(0[1-9]|1[0-9]|2[0-8])|(0[13-9]|1[0-2])-(29|30)|(0[13578]|1[02])-31)",
    // Leap years.
    "|(19([79][26]|8[048])|[2-8][0-9](0[48]|[2468][048]|[13579][26])|([2468][048]|[357][26])00)-02-29)",
    r"T([01][0-9]|2[0-3]):[0-5][0-9]:[0-5][0-9](\.[0-9]{1,9})?Z)$",
);
/// 1 to 16 hexadecimal digits, not beginning with zero.
const SESSION_ID: &str = "^[1-9a-f][0-9a-f]{0,15}$";
/// The name of a cell.
const CELL: &str = "^[a-z0-9][a-z0-9-]{0,31}$";
/// The beginning of a name, up to its first slash. It may be empty.
const NAMESPACE: &str = r"^([^/\x00-\x20\x7f-\xa0][^/\x00-\x1f\x7f-\x9f]*)?$";
/// 0 to 1023.
const SLOT: &str = "([0-9]{1,3}|10[01][0-9]|102[0-3])";
/// Base64 with padding.
const BASE64: &str = "^([A-Za-z0-9+/]{4})*([A-Za-z0-9+/][AQgw]==|[A-Za-z0-9+/]{2}[AEIMQUYcgkosw048]=)?$";
/// The largest integer that every JSON parser reads exactly.
const NUMBER_MAX: u64 = (1 << 53) - 1;
/// The paths that list all their responses themselves.
const WITHOUT_DEFAULT_RESPONSE: [&str; 4] = ["/livez", "/metrics", "/openapi.json", "/readyz"];

/// Adds the constraints on values, the error responses and the response headers to the document.
pub(super) fn complete(document: &mut Value) {
    for (_, schema) in members(document["components"].get_mut("schemas")) {
        for part in parts(schema) {
            members(part.get_mut("properties")).for_each(|(name, value)| shape(name, value));
        }
    }
    for request in ["RenewRequest", "ReleaseRequest", "EndedRequest"] {
        document["components"]["schemas"][request]["oneOf"] = json!([
            { "required": ["leaseId"], "properties": { "clientId": false, "fencingToken": false } },
            { "required": ["clientId", "fencingToken"], "properties": { "leaseId": false } },
        ]);
    }
    document["paths"]["/events"]["get"]["responses"]["200"]["content"]["text/event-stream"]["schema"] = json!({
        "type": "object",
        "description": "One event of the stream.",
        "required": ["data"],
        "properties": {
            "id": { "type": "string", "description": "Where a reader goes on." },
            "event": { "type": "string", "description": "The `kind`." },
            "data": {
                "type": "string",
                "contentMediaType": "application/json",
                "contentSchema": { "$ref": "#/components/schemas/EventBody" },
            },
        },
    });
    let any = json!({ "type": "object", "additionalProperties": true });
    document["paths"]["/openapi.json"]["get"]["responses"]["200"]["content"]["application/json"]["schema"] =
        any;
    for (route, path) in members(document.get_mut("paths")) {
        for (_, call) in members(Some(path)) {
            complete_errors(route, &mut call["responses"]);
            for parameter in items(call.get_mut("parameters")) {
                let name = parameter["name"].as_str().unwrap_or_default().to_owned();
                // A parameter is left out, never null.
                if let Some(kind) =
                    parameter["schema"]["type"].as_array().and_then(|kinds| kinds.first()).cloned()
                {
                    parameter["schema"]["type"] = kind;
                }
                shape(&name, &mut parameter["schema"]);
                if matches!(name.as_str(), "from" | "to") {
                    parameter["schema"]["pattern"] = TIME.into();
                }
                if name == "address" {
                    parameter["schema"]["anyOf"] = json!([{ "format": "ipv4" }, { "format": "ipv6" }]);
                }
                if name == "kind" {
                    let kinds = kunci_api::wire::audit_kinds().join("|");
                    parameter["schema"]["pattern"] = format!("^({kinds})(,({kinds}))*$").into();
                }
            }
            members(call.get_mut("responses"))
                .for_each(|(status, answer)| answer["headers"] = headers(status));
        }
    }
    document["components"]["headers"] = json!({
        "Kunci-Position": header(true, "Log index and place in the entry: the order in which answers took effect.", r"^[0-9]+\.[0-9]+$"),
        "Kunci-Cluster": header(false, "The cluster's id; not there while the node belongs to none.", "^[0-9a-f]{32}$"),
        "Kunci-Agreement": header(false, "How the nodes agree, when the cluster is best effort: `priority`.", "^[a-z]+$"),
        "Kunci-Leader": header(false, "The leader's address for clients as `host:port`, when a leader is known.", "^.+:[0-9]+$"),
        "Retry-After": header(false, "When to ask again, in s: with 429 and 503.", "^[0-9]+$"),
    });
    complete_access(document);
    complete_kinds(document);
    complete_sessions(document);
    complete_import(document);
    complete_cells(document);
}

/// Adds the forms of cells' names, namespaces and ranges of slots.
fn complete_cells(document: &mut Value) {
    let schemas = &mut document["components"]["schemas"];
    for field in ["name", "rootName"] {
        schemas["AddCellRequest"]["properties"][field]["pattern"] = CELL.into();
    }
    for request in ["MoveRequest", "AbortMoveRequest"] {
        extend(
            &mut schemas[request]["properties"]["namespace"],
            json!({ "maxLength": 256, "pattern": NAMESPACE }),
        );
    }
    schemas["MoveRequest"]["properties"]["slots"]["pattern"] = format!("^{SLOT}(-{SLOT})?$").into();
}

/// Adds the ranges of the values that come from an old server.
fn complete_import(document: &mut Value) {
    let schemas = &mut document["components"]["schemas"];
    schemas["Base64Bytes"]["pattern"] = BASE64.into();
    items(schemas["ImportItem"].get_mut("oneOf"))
        .for_each(|kind| kind["additionalProperties"] = false.into());
    let lease = &mut schemas["EtcdItem"]["properties"]["attachedTo"];
    lease["description"] = lease["oneOf"][0]["description"].clone();
    // This is an address or a lease of the old server, and not the id of an access token.
    if let Some(id) = schemas["OldHolder"]["properties"]["id"].as_object_mut() {
        id.remove("pattern");
    }
    schemas["RedisItem"]["properties"]["database"]["maximum"] = 15.into();
    extend(
        &mut schemas["LeaseItem"]["properties"]["number"],
        json!({ "minimum": i64::MIN, "maximum": i64::MAX }),
    );
}

/// Adds the `default` response where an operation declares none, and gives every error response its body, a `Problem`.
fn complete_errors(route: &str, responses: &mut Value) {
    if !WITHOUT_DEFAULT_RESPONSE.contains(&route) && responses.get("default").is_none() {
        responses["default"] = json!({ "description": "Refused: see docs/errors.md." });
    }
    let problem = json!({ "schema": { "$ref": "#/components/schemas/Problem" } });
    for (status, response) in members(Some(responses)) {
        if !status.starts_with('2') {
            response["content"] = json!({ "application/problem+json": problem });
        }
    }
}

/// Adds which modes go with permits and with several resources, and the form of a closure.
fn complete_kinds(document: &mut Value) {
    let name = |bytes_max: usize| json!({ "type": "string", "minLength": 1, "maxLength": bytes_max, "pattern": NAME });
    let [exclusive, shared, permits] = ModeName::ALL.map(ModeName::as_str);
    let schemas = &mut document["components"]["schemas"];
    for request in ["AcquireRequest", "AcquireSeveralRequest"] {
        schemas[request]["properties"]["mode"]["enum"] = json!([exclusive, shared, permits]);
        schemas[request]["oneOf"] = json!([
            { "properties": { "mode": { "enum": [exclusive] }, "permits": false, "permitsOf": false } },
            { "required": ["mode"], "properties": { "mode": { "enum": [shared] }, "permits": false, "permitsOf": false } },
            { "required": ["permits", "permitsOf"], "properties": { "mode": { "enum": [permits] } } },
        ]);
    }
    let several = &mut schemas["AcquireSeveralRequest"];
    extend(
        &mut several["properties"]["resources"],
        json!({ "items": name(256), "minItems": 1, "maxItems": LockSet::POOL_MAX, "uniqueItems": true }),
    );
    several["anyOf"] = json!([
        { "required": ["any"] },
        { "properties": { "resources": { "maxItems": LockSet::RESOURCES_MAX } } },
    ]);
    for not_exclusive in items(several.get_mut("oneOf")).skip(1) {
        not_exclusive["properties"]["resources"] = json!({ "maxItems": 1 });
    }
    schemas["CloseRequest"]["oneOf"] = prefix_or_resource();
    schemas["CloseRequest"]["properties"]["prefix"]["pattern"] = PREFIX.into();
    // These fields are names. Elsewhere `id` is the number of an access token, and `to` a cell or a node.
    for (body, field) in [("ClosureBody", "id"), ("EventBody", "to"), ("AuditRecord", "to")] {
        extend(&mut schemas[body]["properties"][field], name(128));
    }
    for (_, call) in members(document["paths"].get_mut("/closures/{id}")) {
        items(call.get_mut("parameters")).for_each(|id| id["schema"] = name(128));
    }
}

/// Adds which fields of a request go with a session.
fn complete_sessions(document: &mut Value) {
    let schemas = &mut document["components"]["schemas"];
    for request in ["AcquireRequest", "AcquireSeveralRequest", "ReleaseRequest"] {
        schemas[request]["dependentRequired"] =
            json!({ "sessionId": ["sessionSecret"], "sessionSecret": ["sessionId"] });
    }
    for request in ["AcquireRequest", "AcquireSeveralRequest"] {
        schemas[request]["not"] = json!({ "required": ["sessionId", "leaseDurationMs"] });
    }
    let after =
        items(document["paths"]["/sessions"]["get"].get_mut("parameters")).find(|one| one["name"] == "after");
    after.into_iter().for_each(|after| after["schema"]["pattern"] = SESSION_ID.into());
}

/// Adds how a client proves who it is, and the form of a rule.
fn complete_access(document: &mut Value) {
    document["components"]["securitySchemes"] = json!({
        "accessToken": {
            "type": "http",
            "scheme": "bearer",
            "description": "An access token. An open cluster needs none, and neither does a client whose certificate proves a caller.",
        },
    });
    document["security"] = json!([{ "accessToken": [] }, {}]);
    document["components"]["schemas"]["RuleBody"]["oneOf"] = prefix_or_resource();
}

fn prefix_or_resource() -> Value {
    json!([
        { "required": ["prefix"], "properties": { "resource": false } },
        { "required": ["resource"], "properties": { "prefix": false } },
    ])
}

fn extend(schema: &mut Value, more: Value) {
    if let (Value::Object(schema), Value::Object(more)) = (schema, more) {
        schema.extend(more);
    }
}

fn members(of: Option<&mut Value>) -> impl Iterator<Item = (&String, &mut Value)> {
    of.and_then(Value::as_object_mut).into_iter().flatten()
}

fn items(of: Option<&mut Value>) -> impl Iterator<Item = &mut Value> {
    of.and_then(Value::as_array_mut).into_iter().flatten()
}

/// A schema itself, or those that it is put together from.
fn parts(schema: &mut Value) -> Vec<&mut Value> {
    if schema["allOf"].is_array() {
        return items(schema.get_mut("allOf")).collect();
    }
    vec![schema]
}

fn header(is_always_there: bool, description: &str, pattern: &str) -> Value {
    json!({ "required": is_always_there, "description": description, "schema": { "type": "string", "pattern": pattern } })
}

fn headers(status: &str) -> Value {
    let mut names = vec!["Kunci-Position", "Kunci-Cluster", "Kunci-Agreement", "Kunci-Leader"];
    if matches!(status, "429" | "503" | "default") {
        names.push("Retry-After");
    }
    let header = |name: &str| (name.to_owned(), json!({ "$ref": format!("#/components/headers/{name}") }));
    Value::Object(names.into_iter().map(header).collect())
}

fn shape(name: &str, schema: &mut Value) {
    let is_text = schema["type"] == "string";
    let has_texts = schema["items"]["type"] == "string";
    let rights: Vec<&str> = AccessRight::ALL.iter().map(|right| right.as_str()).collect();
    let more = match name {
        "resource" if is_text => json!({ "minLength": 1, "maxLength": 256, "pattern": NAME }),
        "clientId" | "requestId" | "owner" | "holder" | "caller" | "role" | "toClientId" | "toCaller"
        | "closure"
            if is_text =>
        {
            json!({ "minLength": 1, "maxLength": 128, "pattern": NAME })
        }
        "reason" | "note" if is_text => json!({ "minLength": 1, "maxLength": 256, "pattern": NAME }),
        "sessionId" if is_text => json!({ "pattern": SESSION_ID }),
        "leaseId" | "secret" | "sessionSecret" | "guard" if is_text => {
            json!({ "pattern": "^[A-Za-z0-9_-]{21}[AQgw]$" })
        }
        "id" | "tokenId" if is_text => json!({ "pattern": "^[0-9a-f]{16}$" }),
        "sha256" => json!({ "pattern": "^[0-9a-f]{64}$" }),
        "right" => json!({ "enum": rights }),
        "rights" => json!({ "items": { "type": "string", "enum": rights } }),
        "roles" if has_texts => {
            json!({ "items": { "type": "string", "minLength": 1, "maxLength": 128, "pattern": NAME } })
        }
        "identities" => json!({ "items": { "type": "string", "maxLength": 512, "pattern": IDENTITY } }),
        "peer" if is_text => json!({ "pattern": ADDRESS }),
        "before" if is_text => json!({ "pattern": r"^[0-9]{1,19}\.([0-9]{1,9}|4294967295)$" }),
        "permits" | "permitsOf" => json!({ "minimum": 1, "maximum": Permits::TOTAL_MAX }),
        "fencingToken" | "fenceEpoch" | "token" | "current" => json!({ "minimum": 1, "maximum": NUMBER_MAX }),
        "nodeId" | "to" | "lifetimeMs" if !is_text => json!({ "minimum": 1 }),
        "revision" | "policyRevision" | "replaces" | "after" | "Last-Event-ID" if !is_text => {
            json!({ "maximum": NUMBER_MAX })
        }
        "dueInMs" => json!({ "minimum": i64::MIN, "maximum": i64::MAX }),
        "tokenFloor" => json!({ "maximum": Revision::FLOOR_MAX.get() }),
        "limit" if !is_text => json!({ "minimum": 1, "maximum": 1_000 }),
        _ => json!({}),
    };
    extend(schema, more);
    let Some(schema) = schema.as_object_mut() else { return };
    if schema.get("type").is_some_and(|kind| kind == "integer") {
        // The derived format is that of a signed number.
        schema.remove("format");
        schema.entry("maximum").or_insert(u64::MAX.into());
    }
}
