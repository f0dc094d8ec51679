//! The sign-on of one site: the link on its login page, the way to the provider, and the way back.

use std::time::Duration;

use axum::response::{IntoResponse, Redirect, Response};
use flotilla_html::{Cookies, Fields};
use flotilla_model::{Identity, Person};
use http::{HeaderValue, header};
use maud::{Html, html};

use crate::attempt::Attempt;
use crate::claims::{Claims, text_of};
use crate::provider::{Identified, Provider};
use crate::refusal::{Cause, Refusal};
use crate::settings::Settings;
use crate::transport::Transport;

pub const START_PATH: &str = "/web/oidc/login";
/// SFTPGo has the same path, so a client that is registered for it needs no change.
pub const CALLBACK_PATH: &str = "/web/oidc/redirect";

/// With this parameter, the provider asks who the person is, although the browser is logged in there.
const OTHER_ACCOUNT: &str = "other";

pub struct SignOn {
    provider: Provider,
    /// The site's address, without a final slash.
    public_url: String,
}

/// A person whom the provider has confirmed, and who has the required claims.
pub struct SignedOn {
    pub person: Person,
    claims: Claims,
}

impl SignOn {
    /// Sends no request, so a provider that is down stops no node.
    pub fn new(settings: Settings, public_url: &str, transport: Box<dyn Transport>) -> Result<SignOn, String> {
        let public_url = public_url.trim_end_matches('/').to_owned();
        let provider = Provider::new(settings, [&public_url, CALLBACK_PATH].concat(), transport)?;
        Ok(SignOn { provider, public_url })
    }

    pub fn lifetime(&self) -> Duration {
        Duration::from_secs(self.provider.settings.login_seconds.into())
    }

    /// Returns the redirect URI to register at the provider.
    pub fn callback_url(&self) -> &str {
        &self.provider.callback
    }

    /// Checks the settings against the provider.
    pub async fn check(&self) -> Result<(), Refusal> {
        self.provider.check().await
    }

    /// Renders the link that begins a sign-on. A form could not lead to the provider, because of `form-action 'self'`.
    pub fn link(&self, next: &str) -> Html {
        html! {
            a.button.main.sign-on href=(self.start_url(next)) { "Use single sign-on" }
            small { a href={ (self.start_url(next)) "&" (OTHER_ACCOUNT) "=1" } { "Sign on with another account" } }
            small { "Or log in with a password:" }
        }
    }

    /// Makes the login page go on to the provider by itself, if the browser's last login was a sign-on.
    ///
    /// A redirect would be blocked after a search form, because `form-action 'self'` covers redirects too.
    pub fn pass_through(&self, cookies: &Cookies, next: &str, mut page: Response) -> Response {
        if cookies.has_signed_on()
            && let Ok(refresh) = HeaderValue::try_from(format!("0; url={}", self.start_url(next)))
        {
            page.headers_mut().insert(header::REFRESH, refresh);
        }
        page
    }

    /// It has the public address, because the provider's answer comes there and needs the attempt's cookie.
    fn start_url(&self, next: &str) -> String {
        format!("{}{START_PATH}?{}", self.public_url, Fields::from_iter([("next", next)]).encode())
    }

    /// Sends the browser to the provider.
    pub async fn begin(&self, cookies: &Cookies, next: &str, query: &Fields) -> Result<Response, Refusal> {
        let attempt = Attempt::new(next);

        // The provider still knows the person who has logged out, and would let the next one in unasked.
        let asks_again = query.has(OTHER_ACCOUNT) || cookies.has_logged_out();
        let url = self.provider.authorization_url(&attempt, asks_again).await?;
        Ok((cookies.set_sign_on_attempt(&attempt.encode()), Redirect::to(&url)).into_response())
    }

    /// Checks the provider's answer, which has come in the callback's `query`.
    pub async fn finish(&self, attempt: &Attempt, query: &Fields) -> Result<SignedOn, Refusal> {
        let settings = &self.provider.settings;
        // RFC 9207 has this parameter against an answer from another provider.
        if query.all("iss").iter().any(|issuer| *issuer != settings.issuer) {
            return Err(Cause::NoAnswer.because("the answer names another issuer"));
        }
        if !query.has("code") {
            let said = format!("{} {}", query.get("error"), query.get("error_description"));
            return Err(Cause::Denied.because(format_args!("the identity provider says \"{}\"", said.trim())));
        }

        let identified = self.provider.identify(attempt, query.get("code")).await?;
        let subject = identified.subject.clone();
        Person::check_subject(&subject).map_err(|why| Cause::NoAnswer.because(format_args!("the claim sub: {why}")))?;
        let claims = self.deciding_claims(identified).await?;

        let name = claims.get(&settings.name_claim).and_then(text_of).unwrap_or_default();
        let identity = Identity { issuer: settings.issuer.clone(), subject };
        let signed_on = SignedOn { person: Person { name, identity, admin: None }, claims };
        self.check_claims(&signed_on).map_err(|why| signed_on.refuse(why))?;
        Ok(signed_on)
    }

    /// Adds the claims of UserInfo, but only if those of the ID token leave the login undecided. AD FS refuses that call.
    async fn deciding_claims(&self, identified: Identified) -> Result<Claims, Refusal> {
        let Identified { subject, claims: of_token, access_token } = identified;
        let mut claims = Claims::default();
        claims.add(of_token);
        let Some(missing) = self.missing_claim(&claims) else { return Ok(claims) };

        match self.provider.user_info(&subject, &access_token).await {
            Ok(more) => {
                claims.add(more);
                Ok(claims)
            }
            Err(failure) => {
                // The person sees the refusal, and the failure may name internal hosts.
                tracing::warn!(sender = "sign_on", subject, error = failure.reason, "UserInfo has failed");
                let reason = format!("for the sub {subject}, {}, and UserInfo has failed", claims.lack_of(missing));
                Err(Refusal { subject, claims: claims.names(), ..Cause::Denied.because(reason) })
            }
        }
    }

    /// Returns a claim without which the login cannot be decided.
    fn missing_claim(&self, claims: &Claims) -> Option<&str> {
        let Settings { name_claim, require, admins, .. } = &self.provider.settings;

        // Only the lines before the first match count. One of them might give the person fewer rights.
        let earlier = admins.iter().take_while(|rule| !self.holds(claims, &rule.claim, &rule.value));
        let needed = [name_claim].into_iter().chain(require.keys()).chain(earlier.map(|rule| &rule.claim));
        needed.map(String::as_str).find(|name| claims.get(name).is_none())
    }

    fn check_claims(&self, SignedOn { person, claims }: &SignedOn) -> Result<(), String> {
        let Settings { name_claim, require, .. } = &self.provider.settings;
        if person.name.is_empty() {
            return Err(claims.lack_of(name_claim));
        }
        Person::check_name(&person.name).map_err(|why| format!("the claim {name_claim}: {why}"))?;

        match require.iter().find(|(claim, value)| !self.holds(claims, claim, value)) {
            Some((claim, _)) => Err(format!("for {}, {}", person.name, claims.lack_of(claim))),
            None => Ok(()),
        }
    }

    /// Returns the admin of the first line that matches the person.
    pub fn admin_of(&self, signed_on: &SignedOn) -> Result<&str, Refusal> {
        let rules = &self.provider.settings.admins;
        if let Some(rule) = rules.iter().find(|rule| self.holds(&signed_on.claims, &rule.claim, &rule.value)) {
            return Ok(&rule.admin);
        }

        // The operator needs the subject for a line that admits this person alone.
        let Person { name, identity, .. } = &signed_on.person;
        let mut reasons = vec![format!("no admin is set for {name}, whose sub is {}", identity.subject)];
        for rule in rules {
            let lack = signed_on.claims.lack_of(&rule.claim);
            if !reasons.contains(&lack) {
                reasons.push(lack);
            }
        }
        Err(signed_on.refuse(reasons.join(", and ")))
    }

    /// Ignores the case of a person's name or address, as a binding does. Two groups may differ in case alone.
    fn holds(&self, claims: &Claims, claim: &str, value: &str) -> bool {
        let is_name = claim == "email" || claim == self.provider.settings.name_claim;
        claims.holds(claim, value, is_name && claim != "sub")
    }

    /// The caller must have checked `next`, or any link could lead a person to another site after the login.
    pub fn welcome(&self, cookies: &Cookies, token: &str, next: &str) -> Response {
        let login = cookies.set_token(token, self.lifetime().as_secs());
        (login, cookies.mark_sign_on(), Redirect::to(next)).into_response()
    }
}

impl SignedOn {
    pub fn refuse(&self, reason: impl ToString) -> Refusal {
        let subject = self.person.identity.subject.clone();
        Refusal { subject, claims: self.claims.names(), ..Cause::Denied.because(reason) }
    }

    pub fn postpone(&self, reason: impl ToString) -> Refusal {
        Refusal { cause: Cause::Postponed, ..self.refuse(reason) }
    }
}
