// Tests how the console shows internationalised domains, without a browser.
import assert from "node:assert/strict";
import { test } from "node:test";
import { domainToASCII } from "node:url";

import { importSource } from "./web-source.js";

const { readableAddress, readableDomain } = await importSource("admin/parts/domain-name");

test("a stored domain is shown as it was entered", () => {
  for (const name of ["example.test", "müller-söhne.test", "straße.büro.test", "почта.рф", "例え.テスト", "𠮷野家.test"]) {
    assert.equal(readableDomain(domainToASCII(name)), name);
  }
});

test("a label that is not valid Punycode is shown unchanged", () => {
  for (const name of ["", "xn--mller-kv.test", "xn--a_b.test", "xn--99999999a.test"]) {
    assert.equal(readableDomain(name), name);
  }
});

test("only the domain of an address is decoded", () => {
  assert.equal(readableAddress("xn--bro-hoa@xn--mller-kva.test"), "xn--bro-hoa@müller.test");
  assert.equal(readableAddress(""), "");
});
