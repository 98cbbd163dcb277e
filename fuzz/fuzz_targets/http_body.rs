//! Fuzzes the parsers of HTTP request bodies. The input's first byte selects the call.
#![no_main]

use kunci_api::{
    AccessTokenRequest, AcquireRequest, AcquireSeveralRequest, AddRequest, CallerRequest, CancelRequest,
    CloseRequest, EndedRequest, FencingRejectionRequest, ForceReleaseRequest, InitRequest,
    LeaseTransferRequest, ModeRequest, PolicyChangeRequest, ReleaseRequest, RemoveRequest, RenewManyRequest,
    RenewRequest, ReplaceRequest, RoleRequest, TransferRequest, parse, resource,
};
use libfuzzer_sys::fuzz_target;

fuzz_target!(|bytes: &[u8]| {
    let Some((call, body)) = bytes.split_first() else { return };
    match call {
        b'a' => drop(parse(body).map(|request: AcquireRequest| request.read(resource("k")?))),
        b's' => drop(parse(body).map(|request: AcquireSeveralRequest| request.read())),
        b'x' => drop(parse(body).map(|request: LeaseTransferRequest| request.read(resource("k")?))),
        b'z' => drop(parse(body).map(|request: CloseRequest| request.read())),
        b'e' => drop(parse(body).map(|request: EndedRequest| request.read())),
        b'c' => drop(parse(body).map(|request: CancelRequest| request.read())),
        b'f' => drop(parse(body).map(|request: ForceReleaseRequest| request.read())),
        b'm' => drop(parse(body).map(|request: RenewManyRequest| request.read())),
        b'n' => {
            let request = parse::<RenewRequest>(body);
            drop(request.map(|request| resource("k").and_then(|resource| request.read(resource))));
        }
        b'p' => drop(parse::<PolicyChangeRequest>(body).map(|change| change.replaces())),
        b'r' => drop(parse(body).map(|request: ReleaseRequest| request.read())),
        b't' => drop(parse(body).map(|request: FencingRejectionRequest| request.read())),
        b'1' => {
            let request = parse::<InitRequest>(body);
            drop(request.map(|request| (request.read(), request.admin_token())));
        }
        b'2' => drop(parse::<AddRequest>(body)),
        b'3' => drop(parse::<ReplaceRequest>(body)),
        b'4' => drop(parse::<RemoveRequest>(body)),
        b'5' => drop(parse::<TransferRequest>(body)),
        b'6' => drop(parse(body).map(|request: CallerRequest| request.read())),
        b'7' => drop(parse(body).map(|request: RoleRequest| request.read())),
        b'8' => drop(parse(body).map(|request: AccessTokenRequest| request.read())),
        b'9' => drop(parse::<ModeRequest>(body)),
        _ => drop(std::str::from_utf8(body).map(|text| resource(text))),
    }
});
