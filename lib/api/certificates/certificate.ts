/** Reads the expiry time of X.509 certificates (RFC 5280 4.1). */
import { type DerElement, derElements, DerError, derInside, derTags } from '../../platform/encoding/der.ts'
import { pemBlocks } from './pem.ts'

const utcTimeTag = 0x17

/** The expiry of the first certificate in a base64-encoded PEM chain, or undefined if it is malformed. */
export function certificateExpiryMs(base64: string): number | undefined {
  try {
    const [block] = pemBlocks(Buffer.from(base64, 'base64').toString('latin1'))
    const [body] = derInside(derElements(block?.bytes ?? new Uint8Array())[0], derTags.sequence)
    // After an optional version: serial number, algorithm, issuer, validity.
    const fields = derInside(body, derTags.sequence).filter(({ tag }) => tag !== 0xa0)
    return timeOf(derInside(fields[3], derTags.sequence)[1])
  } catch (error) {
    if (error instanceof DerError) return undefined
    throw error
  }
}

/** `YYMMDDhhmmssZ` until 2049, `YYYYMMDDhhmmssZ` from then on. */
function timeOf(element: DerElement | undefined): number | undefined {
  const text = Buffer.from(element?.contents ?? new Uint8Array()).toString('latin1')
  const century = element?.tag === utcTimeTag ? (Number(text.slice(0, 2)) < 50 ? '20' : '19') : ''
  const match = /^(\d{4})(\d\d)(\d\d)(\d\d)(\d\d)(\d\d)Z$/.exec(`${century}${text}`)
  if (!match) return undefined
  const [year = 0, month = 0, day = 0, hour = 0, minute = 0, second = 0] = match.slice(1).map(Number)
  return Date.UTC(year, month - 1, day, hour, minute, second)
}
