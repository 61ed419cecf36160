// Values of keys are bytes. Nothing here may change one on its way to the editor and back.

/** @param {string | null} base64 */
export const fromBase64 = (base64) => Uint8Array.from(atob(base64 ?? ""), (character) => character.charCodeAt(0));

/** @param {Uint8Array} bytes */
export const toBase64 = (bytes) => btoa(Array.from(bytes, (byte) => String.fromCharCode(byte)).join(""));

/** @param {string} text */
export const fromText = (text) => new TextEncoder().encode(text);

/** The bytes as text, unless a text field would hide or change some of them.
 * @param {Uint8Array} bytes */
export function toText(bytes) {
  try {
    const text = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(bytes);
    const mixesLineEnds = text.includes("\r") && /\r(?!\n)|(?<!\r)\n/.test(text);
    return mixesLineEnds || /(?![\t\r\n])\p{Cc}/u.test(text) ? undefined : text;
  } catch {
    return undefined;
  }
}

/** The text of a file: UTF-8, or UTF-16 with a byte order mark, as Windows PowerShell writes it.
 * @param {File} file */
export async function readText(file) {
  const bytes = new Uint8Array(await file.arrayBuffer());
  const encoding = { "ff fe": "utf-16le", "fe ff": "utf-16be" }[toHex(bytes.subarray(0, 2))];
  try {
    return new TextDecoder(encoding, { fatal: true }).decode(bytes);
  } catch (cause) {
    throw new Error("The file has an unknown encoding. Save it as UTF-8.", { cause });
  }
}

/** Sixteen bytes a line.
 * @param {Uint8Array} bytes */
export const toHex = (bytes) =>
  Array.from(bytes, (byte, at) => byte.toString(16).padStart(2, "0") + (at % 16 === 15 ? "\n" : " "))
    .join("")
    .trimEnd();

/** @param {string} hex */
export function fromHex(hex) {
  const digits = hex.replace(/\s/g, "");
  if (digits.length % 2 || /[^0-9a-f]/i.test(digits))
    throw new Error("A hex value needs two digits (0–9, a–f) for each byte.");
  return Uint8Array.from(digits.match(/../g) ?? [], (pair) => parseInt(pair, 16));
}

/** Has the browser save a file.
 * @param {string} name
 * @param {BlobPart} content */
export function download(name, content) {
  const href = URL.createObjectURL(new Blob([content], { type: "application/octet-stream" }));
  Object.assign(document.createElement("a"), { href, download: name }).click();
  setTimeout(() => URL.revokeObjectURL(href), 60_000);
}
