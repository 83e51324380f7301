/** Framed connections of the simulation. */
import type { Address, FrameConnection, PeerIdentity } from '../../network.ts'
import type { SimEnd } from './connection.ts'

export class SimFrames implements FrameConnection {
  readonly peer: PeerIdentity | undefined
  readonly remote: Address
  onFrame: (frame: Uint8Array) => void = () => {}
  onClose: (reason: string) => void = () => {}
  readonly #end: SimEnd

  constructor(end: SimEnd, peer: PeerIdentity | undefined, remote: Address) {
    this.#end = end
    this.peer = peer
    this.remote = remote
    end.handlers = {
      onMessage: (_tag, bytes) => this.onFrame(bytes),
      onClose: (reason) => this.onClose(reason),
    }
  }

  send(frame: Uint8Array): void {
    this.#end.send('frame', frame)
  }

  bufferedBytes(): number {
    return this.#end.inFlightBytes
  }

  close(): void {
    this.#end.close('the peer closed the connection')
  }
}
