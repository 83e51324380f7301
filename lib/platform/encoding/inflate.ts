/** Synchronous decompression of a raw DEFLATE stream (RFC 1951) that arrives in sync-flushed pieces. */
import { constants, inflateRawSync } from 'node:zlib'

const windowBytes = 32_768
const outputBytesMax = 256 * 1024

/** After a flush, the decoder's only state is its window, which is the dictionary for the next piece. */
export class Inflater {
  #window: Uint8Array

  constructor(dictionary: Uint8Array) {
    this.#window = dictionary
  }

  /** @throws Error if the input is malformed or expands to more than 256 KiB */
  decode(bytes: Uint8Array): Uint8Array {
    const output = inflateRawSync(bytes, {
      dictionary: this.#window,
      finishFlush: constants.Z_SYNC_FLUSH,
      maxOutputLength: outputBytesMax,
    })
    this.#window = Buffer.concat([this.#window, output]).subarray(-windowBytes)
    return output
  }
}
