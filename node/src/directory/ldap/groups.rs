//! Finds out which of the mapped LDAP groups have a user as a member.
//!
//! A group that `memberOf` does not list is asked itself. Otherwise a misspelled DN, or a server without `memberOf`,
//! would look like a user who is no member.

use anyhow::Result;
use futures::future::try_join_all;
use ldap3::{Ldap, Scope, SearchResult, ldap_escape};

use super::dn::Dn;
use crate::config::directory::GroupMapping;

/// The number of searches that a connection has under way.
const AT_ONCE: usize = 16;
/// The list of attributes that asks for none (RFC 4511).
const NO_ATTRIBUTES: [&str; 1] = ["1.1"];
/// Matches a group whose members can be read. Active Directory always has `memberOf`, and its groups may be empty.
const SHOWS_MEMBERS: &str = "(|(member=*)(uniqueMember=*)(memberUid=*)(objectClass=posixGroup)(objectClass=group))";

pub struct Memberships<'a> {
    /// The `member_of` values that hold for the user.
    pub matched: Vec<&'a str>,
    /// The cluster's groups for which the server cannot say, each with the reason.
    pub undecided: Vec<(String, String)>,
    unmatched: Vec<(&'a GroupMapping, &'a str)>,
    has_member_of: bool,
}

enum Membership {
    Yes,
    No,
    Undecided(String),
}

impl<'a> Memberships<'a> {
    /// Goes by the entry's `memberOf`.
    pub fn listed(mappings: &'a [GroupMapping], member_of: &[String]) -> Memberships<'a> {
        let listed = Vec::from_iter(member_of.iter().filter_map(|dn| Dn::parse(dn)));
        let mapped = mappings.iter().filter_map(|mapping| Some((mapping, mapping.member_of.as_deref()?)));
        let (matched, unmatched): (Vec<_>, _) =
            mapped.partition(|(_, dn)| Dn::parse(dn).is_some_and(|dn| listed.contains(&dn)));
        let matched = matched.into_iter().map(|(_, dn)| dn).collect();
        Memberships { matched, undecided: Vec::new(), unmatched, has_member_of: !member_of.is_empty() }
    }

    pub fn has_unmatched(&self) -> bool {
        !self.unmatched.is_empty()
    }

    /// Asks each unmatched group about the entry `dn`, which has these `names`.
    /// A group names its members in `member`, `uniqueMember` or `memberUid`.
    pub async fn ask_groups(&mut self, ldap: &Ldap, dn: &str, names: &[String]) -> Result<()> {
        let by_name = String::from_iter(names.iter().map(|name| format!("(memberUid={})", ldap_escape(name))));
        let filter = format!("(|(member={0})(uniqueMember={0}){by_name})", ldap_escape(dn));
        for some in std::mem::take(&mut self.unmatched).chunks(AT_ONCE) {
            let asked = Vec::from_iter(some.iter().map(|(_, group)| self.ask(ldap.clone(), group, &filter)));
            let answers = try_join_all(asked).await?;
            for ((mapping, group), membership) in some.iter().zip(answers) {
                match membership {
                    Membership::Yes => self.matched.push(group),
                    Membership::Undecided(why) if !mapping.optional => self.undecided.push((mapping.name.clone(), why)),
                    _ => {}
                }
            }
        }
        Ok(())
    }

    async fn ask(&self, mut ldap: Ldap, group: &str, filter: &str) -> Result<Membership> {
        let SearchResult(found, result) = ldap.search(group, Scope::Base, filter, NO_ATTRIBUTES).await?;
        Ok(match result.rc {
            0 if !found.is_empty() => Membership::Yes,
            0 if self.has_member_of => Membership::No,
            0 if !ldap.search(group, Scope::Base, SHOWS_MEMBERS, NO_ATTRIBUTES).await?.0.is_empty() => Membership::No,
            0 => Membership::Undecided(format!("the server shows neither memberOf nor the members of {group}")),
            // These are referral, noSuchObject, invalidDNSyntax and insufficientAccessRights.
            10 | 32 | 34 | 50 => Membership::Undecided(format!("the server shows no group {group}")),
            _ => return Err(ldap3::LdapError::from(result).into()),
        })
    }
}
