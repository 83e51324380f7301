/** The global `Buffer` for a browser: the package `buffer`, with the encoding `base64url` that it lacks. */
import { Buffer as PackageBuffer } from 'buffer/index.js'

export const Buffer = withBase64Url(PackageBuffer)

function withBase64Url(type: typeof PackageBuffer): typeof PackageBuffer {
  const { from } = type
  const { toString } = type.prototype
  // The package's decoder of base64 also accepts the alphabet of base64url.
  Object.assign(type, {
    from: (value: unknown, encoding: unknown, length: unknown): unknown =>
      Reflect.apply(from, type, [value, encoding === 'base64url' ? 'base64' : encoding, length]),
  })
  type.prototype.toString = function (encoding, start, end) {
    if (encoding !== 'base64url') return toString.call(this, encoding, start, end)
    const text = toString.call(this, 'base64', start, end)
    return text.replaceAll('+', '-').replaceAll('/', '_').replaceAll('=', '')
  }
  return type
}
