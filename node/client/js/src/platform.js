// The option clientAddressHeader: a header in which a hosting platform or a CDN names the client.

import { numberOf, withoutPort } from "./address.js";
import { warnOnce } from "./options.js";

/** @type {WeakMap<object, string>} The clients that earlier middleware has found, by request. */
const found = new WeakMap();

/**
 * Returns a function that sets a request's client from the header, if its peer is trusted. Later middleware inherits that client.
 * @param {string | undefined} option @param {string} trust  The setting that makes the application trust a proxy.
 * @returns {(request: object, incoming: import("./describe.js").Incoming) => void}
 */
export function headerReader(option, trust) {
  if (option && (typeof option !== "string" || !/^[\w-]+$/.test(option))) {
    throw new TypeError('openclaw-edge: clientAddressHeader must be the name of a header, such as "Fly-Client-IP"');
  }
  const name = option ? option.toLowerCase() : "";
  return (request, incoming) => {
    if (name && !incoming.trustsPeer) warnOnce(`clientAddressHeader is ignored, because no proxy is trusted; set ${trust}`);
    if (name && incoming.trustsPeer?.()) {
      const address = addressIn(name, incoming.header(name));
      if (address) {
        found.set(request, address);
      } else if (incoming.header("x-forwarded-for").length > 0) { // a health check has neither header
        warnOnce(`a forwarded request does not have exactly one address in ${option}, so X-Forwarded-For is used; check clientAddressHeader`);
      }
    }
    incoming.client = found.get(request) ?? incoming.client;
  };
}

/** Returns the address in a header, if it has exactly one. @param {string} name @param {string[]} values */
function addressIn(name, values) {
  if (values.length !== 1 || values[0].includes("%")) return; // any text can follow as a zone
  // CloudFront always adds a port, even after IPv6 without brackets.
  const address = withoutPort(name === "cloudfront-viewer-address" ? values[0].replace(/:\d+$/, "") : values[0]);
  return numberOf(address) === undefined ? undefined : address;
}
