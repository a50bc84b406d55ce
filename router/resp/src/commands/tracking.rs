//! `CLIENT TRACKING` and its related subcommands `CACHING`, `GETREDIR` and `TRACKINGINFO`, and the choice of the keys
//! that a command tracks.

use bytes::Bytes;
use ringhold_commands::{Error, Reply, number};
use ringhold_model::key::key_text;

use super::{data, table::READ};
use crate::{
    changes::{Mode, Tracking, TrackingOptions},
    context::Context,
    known::{Known, is_eval},
};

/// The maximum number of `BCAST` prefixes per connection, and their maximum length. Every change in the namespace is
/// compared with each prefix.
const PREFIXES_MAX: usize = 64;
const PREFIX_BYTES_MAX: usize = 4_096;

/// Updates the tracking table for a checked command that a tracking connection is about to run. A script is not tracked
/// itself, but its commands are.
pub(crate) async fn note_request(cx: &mut Context<'_>, database: usize, known: &Known, args: &[Bytes]) {
    let Some(namespace) = cx.session.namespace_of(database).map(str::to_owned) else { return };
    let copied_to = known.spec().and_then(|spec| data::command(cx.session, database, spec, args).copy_namespace);
    let copied_to = copied_to.map(str::to_owned);
    let (caller, Some(tracking)) = (&cx.session.caller, &mut cx.session.tracking) else { return };
    let keys = || known.keys().of(args).filter(|key| caller.check_key(&key_text(key)).is_ok());
    let may_read = caller.check(READ, Some(&namespace)).is_ok();
    if known.spec().is_some_and(|spec| spec.is_write()) {
        tracking.note_writes(&namespace, keys());
        copied_to.iter().for_each(|namespace| tracking.note_writes(namespace, keys().skip(1)));
    } else if may_read && known.name != "watch" && !is_eval(known.name) && keys().next().is_some() {
        tracking.note_reads(&cx.front.listeners, &namespace, keys()).await;
    }
}

/// Implements `CLIENT TRACKING ON|OFF [REDIRECT id] [PREFIX prefix ...] [BCAST] [OPTIN] [OPTOUT] [NOLOOP]`.
pub(super) async fn switch(cx: &mut Context<'_>, state: &[u8], args: &[Bytes]) -> Result<(), Error> {
    let arguments = Arguments::parse(cx, args)?;
    if state.eq_ignore_ascii_case(b"off") {
        cx.session.tracking = None;
        return Ok(());
    }
    if !state.eq_ignore_ascii_case(b"on") {
        return Err(Error::SYNTAX);
    }
    let options = arguments.combined_with(cx.session.tracking.as_ref().map(|tracking| tracking.options()))?;
    let namespace = cx.session.namespace().to_owned();
    cx.session.caller.check(READ, Some(&namespace))?;
    let session = &mut *cx.session;
    if let Some(tracking) = &mut session.tracking {
        tracking.update(&session.caller, options);
        return Ok(());
    }
    let mut tracking =
        Tracking::new(session.id, &session.caller, &session.invalidations, options, cx.cache.own_writes());
    if !tracking.listen(&cx.front.listeners, &namespace, cx.deadline).await {
        return Err(Error::coded("LOADING", "tracking needs all primaries, and one cannot be reached; try again"));
    }
    session.tracking = Some(Box::new(tracking));
    Ok(())
}

#[derive(Default)]
struct Arguments {
    options: TrackingOptions,
    is_broadcast: bool,
    is_opt_in: bool,
    is_opt_out: bool,
}

impl Arguments {
    fn parse(cx: &Context<'_>, args: &[Bytes]) -> Result<Self, Error> {
        let (mut parsed, mut args) = (Self::default(), args.iter());
        while let Some(option) = args.next() {
            match &option.to_ascii_lowercase()[..] {
                b"bcast" => parsed.is_broadcast = true,
                b"optin" => parsed.is_opt_in = true,
                b"optout" => parsed.is_opt_out = true,
                b"noloop" => {
                    let known = cx.session.tracking.as_ref().and_then(|tracking| tracking.options().own_writes.clone());
                    parsed.options.own_writes = known.or_else(|| Some(cx.cache.own_writes()));
                }
                b"prefix" => parsed.options.prefixes.push(Bytes::copy_from_slice(args.next().ok_or(Error::SYNTAX)?)),
                b"redirect" if parsed.options.redirect.is_some() && args.len() > 0 => {
                    return Err(Error::new("A client can only redirect to a single other client"));
                }
                b"redirect" => {
                    let id = number::integer(args.next().ok_or(Error::SYNTAX)?)? as u64;
                    let credential = cx.front.shared.admission.is_on.then(|| cx.session.caller.payer().to_string());
                    let invalidations = cx.front.common.clients.invalidations(id, credential.as_deref()).ok_or(Error::of(
                        "ERR The client ID you want redirect to does not exist on this router. Both connections must reach the same \
                         router and use the same credential; with RESP3, one connection is enough",
                    ))?;
                    parsed.options.redirect = Some((id, invalidations));
                }
                _ => return Err(Error::SYNTAX),
            }
        }
        Ok(parsed)
    }

    /// Validates the arguments and returns the resulting options. `current` holds those of an earlier `CLIENT TRACKING
    /// ON`, whose prefixes are kept.
    fn combined_with(self, current: Option<&TrackingOptions>) -> Result<TrackingOptions, Error> {
        let Self { mut options, is_broadcast, is_opt_in, is_opt_out } = self;
        let was = |mode| current.is_some_and(|current| current.mode == mode);
        let switching = |what| {
            format!(
                "You can't switch {what} before disabling tracking for this client, and then re-enabling it with a different mode."
            )
        };
        options.mode = match (is_broadcast, is_opt_in, is_opt_out) {
            (false, ..) if !options.prefixes.is_empty() => {
                return Err(Error::new("PREFIX option requires BCAST mode to be enabled"));
            }
            _ if current.is_some() && was(Mode::Broadcast) != is_broadcast => {
                return Err(Error::new(switching("BCAST mode on/off")));
            }
            (true, false, false) => Mode::Broadcast,
            (true, ..) => return Err(Error::new("OPTIN and OPTOUT are not compatible with BCAST")),
            (_, true, true) => return Err(Error::new("You can't use both OPTIN and OPTOUT")),
            _ if (is_opt_in && was(Mode::OptOut)) || (is_opt_out && was(Mode::OptIn)) => {
                return Err(Error::new(switching("OPTIN/OPTOUT mode")));
            }
            (_, true, _) => Mode::OptIn,
            (_, _, true) => Mode::OptOut,
            _ => Mode::Reads,
        };
        let mut given = std::mem::replace(
            &mut options.prefixes,
            current.map(|current| current.prefixes.clone()).unwrap_or_default(),
        );
        if options.prefixes.len() + given.len() > PREFIXES_MAX
            || given.iter().any(|prefix| prefix.len() > PREFIX_BYTES_MAX)
        {
            return Err(Error::new(format!(
                "a connection may track {PREFIXES_MAX} prefixes of up to {PREFIX_BYTES_MAX} bytes each"
            )));
        }
        if is_broadcast && given.is_empty() && options.prefixes.is_empty() {
            given.push(Bytes::new());
        }
        for prefix in given {
            if let Some(other) =
                options.prefixes.iter().find(|other| other.starts_with(&prefix) || prefix.starts_with(other))
            {
                let (prefix, other) = (String::from_utf8_lossy(&prefix), String::from_utf8_lossy(other));
                return Err(Error::new(format!(
                    "Prefix '{prefix}' overlaps with an existing prefix '{other}'. Prefixes for a single client must not overlap."
                )));
            }
            options.prefixes.push(prefix);
        }
        Ok(options)
    }
}

/// Implements `CLIENT CACHING YES|NO`.
pub(super) fn caching(cx: &mut Context<'_>, choice: &[u8]) -> Result<(), Error> {
    let is_optional = |tracking: &&mut Box<Tracking>| matches!(tracking.options().mode, Mode::OptIn | Mode::OptOut);
    let tracking = cx.session.tracking.as_mut().filter(is_optional).ok_or(Error::of(
        "ERR CLIENT CACHING can be called only when the client is in tracking mode with OPTIN or OPTOUT mode enabled",
    ))?;
    match (&choice.to_ascii_lowercase()[..], tracking.options().mode) {
        (b"yes", Mode::OptIn) | (b"no", Mode::OptOut) => tracking.is_flagged = true,
        (b"yes", _) => {
            return Err(Error::new("CLIENT CACHING YES is only valid when tracking is enabled in OPTIN mode."));
        }
        (b"no", _) => {
            return Err(Error::new("CLIENT CACHING NO is only valid when tracking is enabled in OPTOUT mode."));
        }
        _ => return Err(Error::SYNTAX),
    }
    Ok(())
}

/// Returns the reply of `CLIENT GETREDIR`: the target's id, 0 without a redirection, or -1 without tracking.
pub(super) fn redirect_id(cx: &Context<'_>) -> i64 {
    cx.session
        .tracking
        .as_ref()
        .map_or(-1, |tracking| tracking.options().redirect.as_ref().map_or(0, |(id, _)| *id as i64))
}

/// Implements `CLIENT TRACKINGINFO`.
pub(super) fn info(cx: &Context<'_>, reply: &mut Reply) {
    let tracking = cx.session.tracking.as_deref();
    let flags = tracking.map_or(vec!["off"], |tracking| {
        let TrackingOptions { mode, own_writes, .. } = tracking.options();
        let all = [
            ("on", true),
            ("bcast", *mode == Mode::Broadcast),
            ("optin", *mode == Mode::OptIn),
            ("caching-yes", *mode == Mode::OptIn && tracking.is_flagged),
            ("optout", *mode == Mode::OptOut),
            ("caching-no", *mode == Mode::OptOut && tracking.is_flagged),
            ("noloop", own_writes.is_some()),
            ("broken_redirect", tracking.has_broken_redirect()),
        ];
        all.into_iter().filter_map(|(flag, is_set)| is_set.then_some(flag)).collect()
    });
    reply.map(3);
    reply.bulk(b"flags");
    reply.set(flags.len());
    flags.iter().for_each(|flag| reply.bulk(flag.as_bytes()));
    reply.bulk(b"redirect");
    reply.integer(redirect_id(cx));
    let prefixes = tracking.map_or(&[][..], |tracking| &tracking.options().prefixes);
    reply.bulk(b"prefixes");
    reply.array(prefixes.len());
    prefixes.iter().for_each(|prefix| reply.bulk(prefix));
}
