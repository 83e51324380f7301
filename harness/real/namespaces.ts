/**
 * Gives each member a network namespace, so that the kernel can drop packets silently like a broken switch.
 * The bridge has its own namespace and the rules are in the members'. The host gains one link and no rules.
 *
 *     host .254 ── bridge ──┬── m1 .1        in 198.18.x.0/24, part of RFC 2544's benchmarking range
 *                           └── m2 .2
 */
import type { NetworkLink } from '../../lib/faults/links.ts'
import type { Platform } from '../../lib/platform/platform.ts'
import type { Undo } from '../../lib/faults/target.ts'

const timeoutMs = 30_000

export class MemberNamespaces {
  readonly #processes: Platform['processes']
  readonly #members: readonly string[]
  /** Names both the bridge's namespace and the host's link. */
  readonly #name: string
  readonly #made: string[] = []
  readonly #subnet: string
  #cuts = 0

  constructor(processes: Platform['processes'], members: readonly string[], subnet: string) {
    this.#processes = processes
    this.#members = members
    this.#subnet = subnet
    this.#name = `skcheck${processes.pid}`
  }

  /** Call `remove` afterwards, even if the creation fails. @throws ProcessError */
  async create(): Promise<void> {
    const hub = this.#name
    for (const namespace of [hub, ...this.#members.map((member) => this.#namespaceOf(member))]) {
      await this.#run(['ip', 'netns', 'add', namespace])
      this.#made.push(namespace)
    }
    const batch = (prefix: readonly string[], lines: readonly string[]): Promise<string> =>
      this.#run([...prefix, 'ip', '-batch', '-'], `${lines.join('\n')}\n`)
    await batch(
      [],
      [
        `link add ${hub} type veth peer name host netns ${hub}`,
        `addr add ${this.#subnet}254/24 dev ${hub}`,
        `link set ${hub} up`,
        ...this.#members.map(
          (member) =>
            `link add ${member} netns ${hub} type veth peer name eth0 netns ${this.#namespaceOf(member)}`,
        ),
      ],
    )
    await batch(enter(hub), [
      'link add hub type bridge',
      'link set hub up',
      ...['host', ...this.#members].map((link) => `link set dev ${link} master hub up`),
    ])
    for (const member of this.#members)
      await batch(this.commandPrefix(member), [
        'link set lo up',
        `addr add ${this.hostOf(member)}/24 dev eth0`,
        'link set eth0 up',
      ])
  }

  hostOf(member: string): string {
    return `${this.#subnet}${this.#members.indexOf(member) + 1}`
  }

  /** Prefix for a command that is to run in the member's namespace. */
  commandPrefix(member: string): readonly string[] {
    return enter(this.#namespaceOf(member))
  }

  /** Drops all packets on these links at the receiver. Each cut has its own table, so cuts may overlap. */
  async cut(links: readonly NetworkLink[]): Promise<Undo> {
    this.#cuts += 1
    const table = `ip cut${this.#cuts}`
    const receivers = [...new Set(links.map(([, to]) => to))]
    const atEach = (commandOf: (member: string) => string): Promise<readonly string[]> =>
      Promise.all(
        receivers.map((member) => this.#run([...this.commandPrefix(member), 'nft', commandOf(member)])),
      )
    await atEach((member) => {
      const senders = links.filter(([, to]) => to === member).map(([from]) => this.hostOf(from))
      return `add table ${table} { chain input { type filter hook input priority 0; ip saddr { ${senders.join(', ')} } counter drop; }; }`
    })
    return async () => {
      const listings = await atEach(() => `list table ${table}`)
      await atEach(() => `delete table ${table}`)
      const dropped = listings.reduce(
        (sum, listing) => sum + Number(/packets (\d+)/.exec(listing)?.[1] ?? 0),
        0,
      )
      return dropped > 0 ? `${dropped} packets dropped` : undefined
    }
  }

  /** Deleting the namespaces also deletes their links and rules. */
  async remove(): Promise<void> {
    for (const namespace of this.#made.splice(0)) await this.#run(['ip', 'netns', 'delete', namespace])
  }

  #namespaceOf(member: string): string {
    return `${this.#name}-${member}`
  }

  async #run([command = '', ...args]: readonly string[], input = ''): Promise<string> {
    return (await this.#processes.run({ command, args, input, timeoutMs })).stdout
  }
}

/** The prefix of a /24 to which the host has no route, such as `198.18.7.`. @throws ProcessError */
export async function findFreeSubnet(processes: Platform['processes']): Promise<string> {
  const { stdout: routes } = await processes.run({ command: 'ip', args: ['-4', 'route'], timeoutMs })
  const subnets = Array.from({ length: 256 }, (_, index) => `198.18.${(processes.pid + index) % 256}.`)
  const subnet = subnets.find((each) => !routes.includes(each))
  if (subnet === undefined) throw new Error('every subnet of 198.18.0.0/16 has a route already')
  return subnet
}

function enter(namespace: string): readonly string[] {
  return ['nsenter', `--net=/run/netns/${namespace}`]
}
