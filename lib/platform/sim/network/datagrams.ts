/** Simulated UDP. Several processes can bind one port if all of them mark it as shared. */
import { type Address, type DatagramPort, formatAddress, type Network, NetworkError } from '../../network.ts'
import type { EventOwner } from '../event-loop.ts'
import type { SimLinks } from './links.ts'

interface OpenPort {
  readonly owner: EventOwner
  readonly isShared: boolean
  readonly onDatagram: (bytes: Uint8Array, from: Address) => void
}

export class SimDatagrams {
  readonly #links: SimLinks
  readonly #isHostUp: (host: string) => boolean
  readonly #takePort: () => number
  /** By address. The newest socket receives the datagrams. */
  readonly #open = new Map<string, OpenPort[]>()

  constructor(options: { links: SimLinks; isHostUp: (host: string) => boolean; takePort: () => number }) {
    this.#links = options.links
    this.#isHostUp = options.isHostUp
    this.#takePort = options.takePort
  }

  /** Closes the sockets of an exited process. */
  ownerEnded(owner: EventOwner): void {
    for (const [key, ports] of this.#open) {
      this.#keep(
        key,
        ports.filter((port) => port.owner !== owner),
      )
    }
  }

  async open(
    owner: EventOwner,
    host: string,
    options: Parameters<Network['openDatagrams']>[0],
  ): Promise<DatagramPort> {
    const { isShared = false, onDatagram } = options
    const address = {
      host: options.address.host === '0.0.0.0' ? host : options.address.host,
      port: options.address.port || this.#takePort(),
    }
    const key = formatAddress(address)
    const others = this.#open.get(key) ?? []
    if (others.some((other) => !other.isShared || !isShared)) {
      const message = `cannot open UDP ${key}: address already in use`
      throw new NetworkError({ code: 'EADDRINUSE', message, maybeDelivered: false })
    }
    const own: OpenPort = { owner, isShared, onDatagram }
    this.#keep(key, [...others, own])
    return {
      address,
      send: (bytes, to) => this.#send({ from: address, host, bytes: bytes.slice(), to }),
      close: async () => {
        this.#keep(
          key,
          (this.#open.get(key) ?? []).filter((port) => port !== own),
        )
      },
    }
  }

  #send(options: { from: Address; host: string; bytes: Uint8Array; to: Address }): void {
    const { from, host, bytes, to } = options
    const key = formatAddress(to)
    const receiver = this.#open.get(key)?.at(-1)
    if (receiver === undefined) return
    this.#links.sendDatagram({
      from: host,
      to: to.host,
      owner: receiver.owner,
      label: `datagram to ${key}`,
      run: () => {
        if (this.#isHostUp(to.host) && this.#open.get(key)?.includes(receiver))
          receiver.onDatagram(bytes, from)
      },
    })
  }

  #keep(key: string, ports: OpenPort[]): void {
    if (ports.length === 0) this.#open.delete(key)
    else this.#open.set(key, ports)
  }
}
