/** Builds PKCS #10 certificate requests for tests. The signatures are not valid. */
export interface CertificateRequestOptions {
  readonly commonName?: string
  readonly organizations?: readonly string[]
  readonly dnsNames?: readonly string[]
  readonly ipAddresses?: readonly string[]
  readonly emailAddresses?: readonly string[]
  /** The ASN.1 string type of subject attributes. Defaults to UTF8String. */
  readonly stringTag?: 0x0c | 0x13 | 0x1e | 0x1c
  /** Text to put around the PEM block. */
  readonly before?: string
  readonly pemHeaders?: string
}

/** Returns base64-encoded PEM, as in `spec.request`. */
export function certificateRequest(wanted: CertificateRequestOptions): string {
  const name = (id: readonly number[], text: string) =>
    der(0x31, der(0x30, der(0x06, id), stringOf(wanted, text)))
  const subject = der(
    0x30,
    ...(wanted.organizations ?? []).map((text) => name([0x55, 4, 10], text)),
    ...(wanted.commonName === undefined ? [] : [name([0x55, 4, 3], wanted.commonName)]),
  )
  const ecKey = der(
    0x30,
    der(0x06, [0x2a, 0x86, 0x48, 0xce, 0x3d, 2, 1]),
    der(0x06, [0x2a, 0x86, 0x48, 0xce, 0x3d, 3, 1, 7]),
  )
  const publicKey = der(0x30, ecKey, der(0x03, [0, 4, ...Array.from({ length: 64 }, (_, i) => i)]))
  const info = der(0x30, der(0x02, [0]), subject, publicKey, der(0xa0, ...extensions(wanted)))
  const algorithm = der(0x30, der(0x06, [0x2a, 0x86, 0x48, 0xce, 0x3d, 4, 3, 2]))
  const body = Buffer.from(der(0x30, info, algorithm, der(0x03, [0, 1, 2, 3]))).toString('base64')
  const lines = (body.match(/.{1,64}/g) ?? []).join('\n')
  const pem = `${wanted.before ?? ''}-----BEGIN CERTIFICATE REQUEST-----\n${wanted.pemHeaders ?? ''}${lines}\n-----END CERTIFICATE REQUEST-----\n`
  return Buffer.from(pem).toString('base64')
}

function extensions(wanted: CertificateRequestOptions): readonly Uint8Array[] {
  const texts = (tag: number, names: readonly string[] | undefined) =>
    (names ?? []).map((text) => der(tag, Buffer.from(text)))
  const names = [
    ...texts(0x81, wanted.emailAddresses),
    ...texts(0x82, wanted.dnsNames),
    ...(wanted.ipAddresses ?? []).map((text) => der(0x87, text.split('.').map(Number))),
  ]
  if (names.length === 0) return []
  const extension = der(0x30, der(0x06, [0x55, 0x1d, 0x11]), der(0x04, der(0x30, ...names)))
  const id = der(0x06, [0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 9, 14])
  return [der(0x30, id, der(0x31, der(0x30, extension)))]
}

function stringOf({ stringTag = 0x0c }: CertificateRequestOptions, text: string): Uint8Array {
  if (stringTag === 0x1e) return der(stringTag, Buffer.from(text, 'utf16le').swap16())
  return der(stringTag, Buffer.from(text))
}

function der(tag: number, ...parts: readonly (Uint8Array | readonly number[])[]): Uint8Array {
  const contents = parts.flatMap((part) => [...part])
  const { length } = contents
  const head = length < 0x80 ? [length] : length < 0x100 ? [0x81, length] : [0x82, length >> 8, length & 0xff]
  return Uint8Array.from([tag, ...head, ...contents])
}
