/**
 * Lets a joining member fetch the member list from a peer port before it has an identity. It finds its own id
 * in the response, which is opaque to Raft.
 */
import type { Clock } from '../../lib/platform/clock.ts'
import { withDeadline } from '../../lib/platform/clock.ts'
import type { Address, Network, TlsIdentity } from '../../lib/platform/network.ts'
import { formatAddress } from '../../lib/platform/network.ts'
import { expectBytes, FrameError, expectList, packValue, unpackValue } from './codec.ts'
import { frameBytesMax, nextFrame } from './frames.ts'

const version = 1
const word = 'skedia-members'

export function isDiscoveryRequest(frame: Uint8Array): boolean {
  try {
    const value = unpackValue(frame)
    return Array.isArray(value) && value[0] === word
  } catch {
    return false
  }
}

export function sendDiscoveryResponse(payload: Uint8Array): Uint8Array {
  return packValue([word, version, payload])
}

export interface DiscoveryOptions {
  readonly clock: Clock
  readonly network: Network
  /** `undefined` disables TLS. */
  readonly tls: TlsIdentity | undefined
  readonly address: Address
  readonly timeoutMs: number
}

/** Fetches the member list from `address`. @throws NetworkError, DeadlineExceeded, FrameError */
export async function discoverMembers(options: DiscoveryOptions): Promise<Uint8Array> {
  const { clock, network, tls, address, timeoutMs } = options
  const connection = await network.dialFrames({ address, tls, frameBytesMax, timeoutMs })
  try {
    const attempted = `fetching the member list from ${formatAddress(address)}`
    const response = await withDeadline({ clock, timeoutMs, attempted }, (deadline) => {
      const frame = nextFrame(connection, deadline)
      connection.send(packValue([word, version]))
      return frame
    })
    const cells = expectList(unpackValue(response))
    if (cells[0] !== word) {
      throw new FrameError(
        `${formatAddress(address)} did not return a member list: its release may be too old`,
      )
    }
    return expectBytes(cells[2])
  } finally {
    connection.close()
  }
}
