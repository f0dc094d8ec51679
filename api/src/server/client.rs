//! Adds the client's address, scheme and certificate name to each request, as extensions.

use std::net::SocketAddr;
use std::sync::Arc;

use axum::extract::ConnectInfo;
use flotilla_net::trusted_proxies::{TrustedProxies, forwarded_scheme};
use http::Request;
use http::header::{HOST, ORIGIN};
use http::uri::{Authority, Scheme};

use crate::error::ApiError;
use crate::peer::CertificateName;

/// The paths that a proxy may request for itself, without naming a client.
const HEALTH_CHECKS: [&str; 4] = ["/livez", "/readyz", "/healthz", "/grpc.health.v1.Health/Check"];

/// The other end of a connection.
#[derive(Clone)]
pub(super) struct Client {
    /// The address from the PROXY header, or else that of the socket.
    pub address: SocketAddr,
    pub scheme: Scheme,
    pub certificate: Option<CertificateName>,
    /// The trusted proxies, if this is one of them and names a client in each request.
    /// The clients of such a proxy share its connection limit, and cannot use client certificates.
    pub http_proxies: Option<Arc<TrustedProxies>>,
}

impl Client {
    /// Adds the extensions to `request`. Fails if an HTTP proxy names no client.
    ///
    /// So other programs cannot connect directly from a trusted proxy's address. A proxy on the node's own machine
    /// needs a source address of its own, such as 127.0.0.2.
    pub(super) fn annotate<B>(mut self, request: &mut Request<B>) -> Result<(), ApiError> {
        if let Some(proxies) = &self.http_proxies
            && !HEALTH_CHECKS.contains(&request.uri().path())
        {
            self.address = proxies.forwarded_address(request.headers()).ok_or_else(|| {
                ApiError::invalid("X-Forwarded-For: a proxy in admin.trusted_proxies must send its client's address")
            })?;
            self.scheme = forwarded_scheme(request.headers()).unwrap_or(self.scheme);
        }
        // A proxy's certificate says nothing about its clients, and a browser presents one for any page that asks.
        if let Some(name) = self.certificate.filter(|_| self.http_proxies.is_none() && !is_cross_origin(request)) {
            request.extensions_mut().insert(name);
        }
        request.extensions_mut().insert(ConnectInfo(self.address));
        request.extensions_mut().insert(self.scheme);
        Ok(())
    }
}

/// Returns whether a browser marks this HTTPS request as caused by a page of another origin.
fn is_cross_origin<B>(request: &Request<B>) -> bool {
    let headers = request.headers();
    if let Some(site) = headers.get("sec-fetch-site") {
        return site != "same-origin" && site != "none";
    }
    let host = request.uri().authority().map(Authority::as_str).or_else(|| headers.get(HOST)?.to_str().ok());
    headers.get(ORIGIN).is_some_and(|origin| host.is_none_or(|host| *origin != format!("https://{host}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn annotated(is_http_proxy: bool, path: &str, headers: &[(&str, &str)]) -> Option<http::Extensions> {
        let request = Request::get(path).header(HOST, "node:8080");
        let mut request =
            headers.iter().fold(request, |all, (name, value)| all.header(*name, *value)).body(()).unwrap();
        let (address, certificate) = (([127, 0, 0, 1], 9).into(), Some(CertificateName("ann".into())));
        let http_proxies = is_http_proxy.then(Arc::default);
        Client { address, scheme: Scheme::HTTP, certificate, http_proxies }.annotate(&mut request).ok()?;
        Some(request.into_parts().0.extensions)
    }

    #[test]
    fn only_the_last_entry_from_an_http_proxy_names_the_client() {
        let seen = |is_http_proxy, lines: &[&str]| {
            let lines = lines.iter().map(|line| ("x-forwarded-for", *line));
            let headers: Vec<_> = lines.chain([("x-forwarded-proto", "http, HTTPS")]).collect();
            let found = annotated(is_http_proxy, "/metrics", &headers)?;
            Some(format!("{} {}", found.get::<Scheme>().unwrap(), found.get::<ConnectInfo<SocketAddr>>().unwrap().0))
        };
        assert_eq!(seen(false, &["192.0.2.1"]).unwrap(), "http 127.0.0.1:9");
        assert_eq!(seen(true, &["192.0.2.1", "192.0.2.2, 192.0.2.3"]).unwrap(), "https 192.0.2.3:0");
        assert_eq!(seen(true, &["2001:db8::1"]).unwrap(), "https [2001:db8::1]:0");
        assert_eq!(seen(true, &["192.0.2.1:77"]).unwrap(), "https 192.0.2.1:77");
        assert_eq!((seen(true, &[]), seen(true, &["192.0.2.1, unknown"])), (None, None));
        assert!(annotated(true, "/readyz", &[]).is_some());
    }

    #[test]
    fn a_certificate_counts_neither_for_another_origin_nor_for_the_clients_of_a_proxy() {
        for (is_http_proxy, header, counts) in [
            (false, ("accept", "*/*"), true),
            (false, ("sec-fetch-site", "none"), true),
            (false, ("sec-fetch-site", "same-origin"), true),
            (false, ("origin", "https://node:8080"), true),
            (false, ("sec-fetch-site", "same-site"), false),
            (false, ("sec-fetch-site", "cross-site"), false),
            (false, ("origin", "https://node:8081"), false),
            (false, ("origin", "null"), false),
            (true, ("x-forwarded-for", "192.0.2.1"), false),
        ] {
            let found = annotated(is_http_proxy, "/api/v2/users", &[header]).unwrap();
            assert_eq!(found.get::<CertificateName>().is_some(), counts, "{header:?}");
        }
    }
}
