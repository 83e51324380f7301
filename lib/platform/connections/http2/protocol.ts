/** HTTP/2 constants (RFC 9113): frame types, flags, settings and error codes. */

export const frameTypes = {
  data: 0,
  headers: 1,
  priority: 2,
  reset: 3,
  settings: 4,
  pushPromise: 5,
  ping: 6,
  goAway: 7,
  windowUpdate: 8,
  continuation: 9,
} as const

export const flags = { endStream: 0x1, ack: 0x1, endHeaders: 0x4, padded: 0x8, priority: 0x20 } as const

export const settings = {
  headerTableSize: 1,
  enablePush: 2,
  maxConcurrentStreams: 3,
  initialWindowSize: 4,
  maxFrameSize: 5,
  maxHeaderListSize: 6,
} as const

export const http2ErrorCodes = {
  noError: 0,
  protocolError: 1,
  internalError: 2,
  flowControlError: 3,
  streamClosed: 5,
  frameSizeError: 6,
  refusedStream: 7,
  cancel: 8,
  compressionError: 9,
  enhanceYourCalm: 11,
} as const

/** The client connection preface. */
export const preface = 'PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n'
export const http2FrameHeaderBytes = 9
/** The defaults of SETTINGS_MAX_FRAME_SIZE and SETTINGS_INITIAL_WINDOW_SIZE. */
export const defaultFrameBytesMax = 16_384
export const defaultWindowBytes = 65_535
export const windowBytesMax = 2 ** 31 - 1

/** A connection error (RFC 9113, 5.4.1). */
export class Http2Error extends Error {
  readonly code: number
  constructor(code: number, message: string) {
    super(message)
    this.name = 'Http2Error'
    this.code = code
  }
}
