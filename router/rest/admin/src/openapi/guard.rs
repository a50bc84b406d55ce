//! Adds authentication and rate limiting to the OpenAPI document.

use ringhold_rest_core::parse::raw_path;
use ringhold_router_core::cache::{Permission, Reach};
use utoipa::openapi::{
    Ref, RefOr, Response,
    path::Operation,
    schema::ComponentsBuilder,
    security::{ApiKey, ApiKeyValue, HttpAuthScheme, HttpBuilder, SecurityRequirement, SecurityScheme},
};

const KEY: &str = "ApiKey";
const BEARER: &str = "Bearer";
const BASIC: &str = "Basic";

/// Adds the security schemes: `X-API-Key`, `Authorization: Bearer`, and Basic authentication for the raw route.
pub(super) fn schemes(components: ComponentsBuilder) -> ComponentsBuilder {
    let about = "An API key from `POST /api/keys`, the bootstrap API key (CACHE_API_KEY), or a JWT.";
    let key = SecurityScheme::ApiKey(ApiKey::Header(ApiKeyValue::with_description("X-API-Key", about)));
    let about = "An API key, a JWT signed with CACHE_JWT_SECRET (HS256; claims `exp`, `scopes`, `namespaces`), or an access \
        token of the identity provider in CACHE_JWT_JWKS (RS256 or ES256). If a correctly signed token is refused, `detail` \
        gives the reason.";
    let bearer = HttpBuilder::new().scheme(HttpAuthScheme::Bearer).description(Some(about)).build();
    let about = "Only for `/api/cache/raw`. The password is an API key or a JWT, and the user name is ignored.";
    let basic = HttpBuilder::new().scheme(HttpAuthScheme::Basic).description(Some(about)).build();
    components
        .security_scheme(KEY, key)
        .security_scheme(BEARER, SecurityScheme::Http(bearer))
        .security_scheme(BASIC, SecurityScheme::Http(basic))
}

/// Adds an operation's required permission, and its 401 and 403 responses. Public operations are unchanged.
pub(super) fn guarded(path: &str, permission: Permission, mut operation: Operation) -> Operation {
    let asked = match permission {
        Permission::Public => return operation,
        Permission::Known => "Needs any valid API key or token.".to_owned(),
        Permission::Granted(scope, reach) => {
            let bounds = match reach {
                Reach::Keys => "",
                Reach::Namespace => " of the whole namespace",
                Reach::Namespaces => "; lists the caller's own",
                Reach::Cluster => " of the whole cluster",
            };
            format!("Needs the scope {}{bounds}.", scope.as_str())
        }
    };
    let none: [String; 0] = [];
    let ways = [KEY, BEARER].into_iter().chain(raw_path::split(path).map(|_| BASIC));
    operation.security = Some(ways.map(|name| SecurityRequirement::new(name, none.clone())).collect());
    operation.description = Some(match operation.description.take() {
        Some(about) => format!("{about}\n\n{asked}"),
        None => asked,
    });
    let refusals = [("401", "Unauthorized"), ("403", "Forbidden")];
    for (status, name) in refusals.into_iter().take(if permission == Permission::Known { 1 } else { 2 }) {
        let response = RefOr::<Response>::Ref(Ref::from_response_name(name));
        operation.responses.responses.insert(status.to_owned(), response);
    }
    operation
}

/// Adds the 429 response to an operation, unless it is public and therefore not rate limited.
pub(super) fn limited(permission: Permission, mut operation: Operation) -> Operation {
    if permission != Permission::Public {
        let response = RefOr::<Response>::Ref(Ref::from_response_name("TooManyRequests"));
        operation.responses.responses.insert("429".to_owned(), response);
    }
    operation
}

#[cfg(test)]
mod tests {
    use serde_json::Value;

    use crate::openapi::openapi;
    use ringhold_rest_core::parse::Limits;

    const PUBLIC: [&str; 8] = ["/", "/health", "/livez", "/readyz", "/console", "/docs", "/redoc", "/openapi.json"];

    #[test]
    fn every_call_but_the_public_ones_asks_for_a_credential() {
        let document = serde_json::to_value(openapi(&Limits::default(), true)).unwrap();
        let mut guarded = 0;
        for (path, item) in document["paths"].as_object().unwrap() {
            for (method, operation) in item.as_object().unwrap() {
                let is_public = operation["security"] == Value::Null;
                assert_eq!(is_public, PUBLIC.contains(&path.as_str()), "{method} {path}");
                assert_eq!(is_public, operation["responses"]["401"] == Value::Null, "{method} {path}");
                let takes_basic = operation["security"].to_string().contains("Basic");
                assert_eq!(takes_basic, path.starts_with("/api/cache/raw/"), "{method} {path}");
                guarded += usize::from(!is_public);
            }
        }
        assert!(guarded > 40, "{guarded}");
        assert_eq!(document["components"]["securitySchemes"]["ApiKey"]["name"], "X-API-Key");
    }
}
