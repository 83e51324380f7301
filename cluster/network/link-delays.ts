/** Delays the packets on the links of nodes and pods, with netem at both ends of their veth pairs. */
import { FaultRefused } from '../../lib/faults/refusal.ts'
import { type NetworkPlatform, runTool } from '../host/network-tools.ts'

export interface DelayedLink {
  /** The path of the network namespace in which the link is `eth0`. */
  readonly inner: string
  /** The path of the namespace that has its other end. */
  readonly outer: string
  /** In each direction. */
  readonly delayMs: number
}

/** The length of netem's queue. Its default of 1,000 would turn a long delay of a busy link into loss. */
const queuedPacketsMax = 100_000

/**
 * A delay of 0 removes netem. Deleting netem drops the packets in its queue, so the script first stops
 * delaying new packets, and waits about a second for the queue to empty. If the queue is still not empty,
 * netem stays in place without a delay. A link that was deleted with its pod is skipped.
 */
const setDelay = String.raw`inner=$1 outer=$2 ms=$3
  peer() { nsenter --net="$inner" ip -o link show eth0 | sed 's/^[^@]*@if\([0-9]*\):.*/\1/'; }
  at() {
    [ "$ms" != 0 ] || nsenter --net="$1" ip -o link show "$2" | grep -q netem || return 0
    nsenter --net="$1" tc qdisc replace dev "$2" root netem delay "$ms"ms limit ${queuedPacketsMax}
  }
  remove() {
    for attempt in $(seq 20); do
      case $(nsenter --net="$1" tc -s qdisc show dev "$2" root) in
        *netem*'backlog 0b 0p'*) nsenter --net="$1" tc qdisc delete dev "$2" root; return ;;
        *netem*) sleep 0.05 ;;
        *) return 0 ;;
      esac
    done
  }
  both() { $1 "$inner" eth0 && $1 "$outer" "$other"; }
  other=$(nsenter --net="$outer" ip -o link | sed -n "s/^$(peer): \([^@]*\)@.*/\1/p")
  both at && { [ "$ms" != 0 ] || both remove; } || [ -z "$(peer)" ]`

export class LinkDelays {
  readonly #host: NetworkPlatform
  readonly #recordPath: string
  /** The links as JSON. Undefined while the kernel's state is unknown. */
  #applied: string | undefined

  /** `recordPath` lists the links that may be delayed, so that another process can undo the delays. */
  constructor(host: NetworkPlatform, recordPath: string) {
    this.#host = host
    this.#recordPath = recordPath
  }

  /** Makes these the only delayed links. @throws FaultRefused before any change, CliError */
  async apply(links: readonly DelayedLink[]): Promise<void> {
    const { files } = this.#host
    if (this.#applied === JSON.stringify(links)) return
    const recorded: readonly DelayedLink[] = files.exists(this.#recordPath)
      ? JSON.parse(files.readText(this.#recordPath))
      : []
    const restored = recorded.filter(({ inner }) => !links.some((link) => link.inner === inner))
    const changes = [...links, ...restored.map((link) => ({ ...link, delayMs: 0 }))]
    if (links.length > 0) {
      await this.#requireNetem()
      files.write(this.#recordPath, JSON.stringify(changes), { mode: 0o600, isDurable: true })
    }
    this.#applied = undefined
    // Change all links at once, so that no link stays delayed while the queue of another empties.
    await Promise.all(
      changes.map(({ inner, outer, delayMs }) =>
        runTool(this.#host, ['sh', '-c', setDelay, 'sh', inner, outer, `${delayMs}`]),
      ),
    )
    if (links.length === 0 && recorded.length > 0) files.remove(this.#recordPath)
    this.#applied = JSON.stringify(links)
  }

  async #requireNetem(): Promise<void> {
    const trial = ['unshare', '--net', 'tc', 'qdisc', 'add', 'dev', 'lo', 'root', 'netem'] as const
    const { code, stderr } = await runTool(this.#host, trial, { allowFailure: true })
    if (code === 0) return
    const found = `this needs the program tc and the kernel module sch_netem (${stderr.trim()})`
    throw new FaultRefused('E_USAGE', 'cannot delay packets', found)
  }
}
