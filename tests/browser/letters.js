// Mail as shops and newsletters send it, and as attackers do.
import { crc32, deflateSync } from "node:zlib";

/** A PNG that fades from one colour to another. */
export function picture(width, height, from, to) {
  const chunk = (type, data) => {
    const whole = Buffer.concat([Buffer.alloc(4), Buffer.from(type), data, Buffer.alloc(4)]);
    whole.writeUInt32BE(data.length);
    whole.writeUInt32BE(crc32(whole.subarray(4, -4)), whole.length - 4);
    return whole;
  };
  const head = Buffer.from([0, 0, width >> 8, width & 255, 0, 0, height >> 8, height & 255, 8, 2, 0, 0, 0]);
  const line = Buffer.from([0, ...Array.from({ length: width }, (_, x) => from.map((part, at) => part + ((to[at] - part) * x) / width)).flat()]);
  const signature = Buffer.from([137, 80, 78, 71, 13, 10, 26, 10]);
  return Buffer.concat([signature, chunk("IHDR", head), chunk("IDAT", deflateSync(Buffer.concat(Array(height).fill(line)))), chunk("IEND", Buffer.alloc(0))]);
}

const banner = { name: "banner.png", type: "image/png", bytes: picture(600, 140, [20, 110, 90], [240, 190, 80]), cid: "banner" };
const item = (what, price) => `<tr><td style="padding:8px 0;border-bottom:1px solid #ddd">${what}</td><td align="right" style="border-bottom:1px solid #ddd">${price}</td></tr>`;

/** Each ends with the words "The end". */
export const ORDINARY = {
  newsletter: {
    subject: "The garden in March", name: "Green Corner", from: "news@garden.example", files: [banner],
    html: `<!doctype html><html><head><meta name="viewport" content="width=device-width"><style>
      html, body { height: 100%; margin: 0 } .sheet { width: 600px } .half { width: 50%; padding: 16px 24px; vertical-align: top }
      .button { background: #146e5a; color: #fff !important; padding: 12px 22px; border-radius: 6px; text-decoration: none; display: inline-block }
      @media (max-width: 620px) { .sheet { width: 100% !important } .half { display: block; width: auto !important } }</style></head>
      <body bgcolor="#e9f1ec" style="font-family:Georgia,serif;color:#22332c"><div style="display:none">Six things to sow now</div>
      <table class="sheet" align="center" bgcolor="#ffffff" cellpadding="0" cellspacing="0">
      <tr><td colspan="2"><img src="cid:banner" alt="Green Corner" width="600" style="display:block;width:100%"></td></tr>
      <tr><td colspan="2" style="padding:8px 24px"><h1 style="color:#146e5a">Time to sow</h1><p>The soil is waking up. Here is what does well on a cold window sill.</p></td></tr>
      <tr><td class="half"><h3>Radishes</h3>Ready in four weeks, and happy in any pot.</td><td class="half"><h3>Sweet peas</h3>Soak them overnight and give them a string.</td></tr>
      <tr><td colspan="2" align="center" style="padding:20px"><a class="button" href="https://garden.example/seeds">See all seeds</a></td></tr>
      <tr><td colspan="2" align="center" style="padding:16px;font-size:12px;color:#566">The end</td></tr></table></body></html>`,
  },
  receipt: {
    subject: "Your receipt 20417", name: "Paper Ltd", from: "shop@paper.example", files: [{ name: "Receipt 20417.pdf", type: "application/octet-stream", bytes: "%PDF-1.4\n%%EOF\n" }],
    html: `<html><body bgcolor="#1d2b3a" text="#ffffff"><center><font face="Arial" size="5" color="#ffffff"><b>PAPER LTD</b></font><br><br>
      <table width="560" bgcolor="#ffffff" cellpadding="24"><tr><td><font face="Arial" color="#222222"><h2>Thank you, Anna</h2>
      <table width="100%" cellspacing="0" style="color:#222;font-family:Arial">${item("10 reams of A4", "49.00")}${item("200 envelopes", "18.50")}${item("<b>Total in EUR</b>", "<b>67.50</b>")}</table>
      </font></td></tr></table><p><font face="Arial" color="#ffffff">The end</font></p></center></body></html>`,
  },
  table: {
    subject: "Figures of all branches", name: "Bob Example", from: "bob@example.test",
    html: `<p>Here they are.</p><table border="1" width="1600" style="border-collapse:collapse"><tr>${"<td>12,345</td>".repeat(15)}<td>Far right</td></tr></table><p>The end</p>`,
  },
};

export const EXCEL = `<html><head><style><!--table {mso-displayed-decimal-separator:"\\.";} .xl66 {color:red; border:.5pt solid windowtext;}
  td {color:black; border:none; font-family:Calibri;} .xl65 {font-weight:700; background:yellow;} --></style></head>
  <body><table style='border-collapse:collapse'><!--StartFragment--><tr><td class=xl65>Item</td><td class=xl65 style='background:lime'>Price</td></tr>
  <tr><td>Overdue</td><td class=xl66 align=right>240.00</td></tr><!--EndFragment--></table></body></html>`;
export const OUTLOOK = `<html><head><style><!-- p.MsoNormal {margin:0cm; font-family:"Calibri",sans-serif;} --></style></head><body><div class=WordSection1>
  <p class=MsoNormal>Which paper?<o:p></o:p></p><p class=MsoNormal><o:p>&nbsp;</o:p></p><ol><li>Which date?</li><li>Which price?</li></ol></div></body></html>`;

/** Returns a TNEF attachment that contains one file. */
export function winmail(name, content) {
  const attribute = (id, value) => {
    const bytes = Buffer.concat([Buffer.alloc(9, 2), Buffer.from(value), Buffer.alloc(2)]);
    bytes.writeUInt32LE(id, 1);
    bytes.writeUInt32LE(bytes.length - 11, 5);
    bytes.writeUInt16LE(bytes.subarray(9).reduce((sum, byte) => sum + byte, 0) & 0xffff, bytes.length - 2);
    return bytes;
  };
  // The attributes are attAttachRendData, attAttachTitle and attAttachData.
  const attributes = [attribute(0x69002, Buffer.alloc(14)), attribute(0x18010, `${name}\0`), attribute(0x6800f, content)];
  return { name: "winmail.dat", type: "application/ms-tnef", bytes: Buffer.concat([Buffer.from("789f3e220100", "hex"), ...attributes]) };
}

/** All that it tries to reach is at `there`. */
export function hostile(there) {
  const run = `top.hacked=1;alert(1);fetch('${there}/script')`;
  const pieces = [
    `<script>${run}</script><script src="${there}/a.js"></script>`,
    `<img src=x onerror="${run}"><img src="${there}/img" srcset="${there}/srcset 2x"><picture><source srcset="${there}/source"></picture>`,
    `<svg onload="${run}"><a><animate attributeName="href" values="javascript:${run}"/><text y="20">svg</text></a><filter><feImage href="${there}/fe"/></filter><image href="${there}/svg"/></svg>`,
    `<style>@import "${there}/import"; @\\69mport url(${there}/escaped); p { background: \\75rl(${there}/url) } div { background: image-set("${there}/set" 1x) }`,
    `@font-face { font-family: a; src: url(${there}/font) } * { font-family: a; cursor: url(${there}/cursor), auto }</style>`,
    `<link rel="stylesheet" href="${there}/link"><link rel="preconnect" href="${there}"><link rel="prefetch" href="${there}/prefetch">`,
    `<meta http-equiv="refresh" content="0;url=${there}/refresh"><base href="${there}/base/" target="_top">`,
    `<math><mtext><table><mglyph><style><img src=x onerror="${run}"></style></mglyph></table></mtext></math>`,
    `<noscript><p title="</noscript><img src='${there}/noscript' onerror=alert(1)>"></p></noscript><template shadowrootmode="open"><img src="${there}/template"></template>`,
    `<iframe src="${there}/frame"></iframe><object data="${there}/object"></object><embed src="${there}/embed"><video poster="${there}/poster" src="${there}/video" autoplay></video>`,
    `<form action="${there}/form"><input name="password" autofocus onfocus="${run}"><button>Send it</button></form>`,
    `<table background="${there}/table"><tr><td>cell</td></tr></table><img src="/api/v1/session"><img src="cid:drawing"><img name="body"><img name="documentElement">`,
    `<p><a href="javascript:${run}">First link</a> <a href="data:text/html,<script>alert(1)</script>" target="_top" ping="${there}/ping">Second link</a></p>`,
    `<div style="position:fixed;inset:-2000px;z-index:2147483647;background:#ff00ff;pointer-events:none"></div><p>The end</p>`,
  ];
  const markup = `<img src=${there}/t onerror=alert(1)>`;
  return {
    subject: `Trap ${markup}`, name: markup, from: "mallory@trap.example", html: pieces.join(""),
    files: [
      { name: `${markup}.html`, type: "text/html", bytes: `<script>${run}</script>` },
      { name: "drawing.svg", type: "image/svg+xml", bytes: `<svg xmlns="http://www.w3.org/2000/svg" onload="${run}"/>`, cid: "drawing" },
      { name: "bill\u202efdp.exe", type: "application/octet-stream", bytes: "MZ" },
    ],
  };
}
