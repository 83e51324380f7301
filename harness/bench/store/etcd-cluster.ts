/** Three etcd members with default settings and without TLS. */
import { type ChildProcess, spawnSync } from 'node:child_process'
import { mkdirSync, rmSync } from 'node:fs'
import { end, isListening, pidOf, until } from '../../processes/children.ts'
import { startMember } from '../../processes/store-member.ts'
import { GrpcDriver } from './grpc-driver.ts'
import { bytesFields, numberField } from './reply-fields.ts'
import { leaderFirst } from './skedia-cluster.ts'
import type { Cluster, MemberProcess, Subject } from './subject.ts'

/** The installed etcd's version, if any. */
export function etcdVersion(): string | undefined {
  const { status, stdout } = spawnSync('etcd', ['--version'], { encoding: 'utf8' })
  return status === 0 ? /etcd Version: (\S+)/.exec(stdout)?.[1] : undefined
}

export class EtcdCluster implements Cluster {
  readonly name = 'etcd'
  readonly members: readonly (MemberProcess & { readonly peerPort: number })[]
  /** Partitioning etcd would need root. */
  readonly cut = undefined
  readonly heal = undefined
  readonly #directory: string
  readonly #children = new Map<string, ChildProcess>()

  constructor(options: { readonly directory: string; readonly basePort: number }) {
    this.#directory = options.directory
    this.members = [1, 2, 3].map((n) => ({
      name: `e${n}`,
      pid: 0,
      clientPort: options.basePort + n,
      peerPort: options.basePort + 10 + n,
    }))
  }

  async open(): Promise<this> {
    rmSync(this.#directory, { recursive: true, force: true })
    mkdirSync(this.#directory, { recursive: true })
    for (const member of this.members) this.restart(member)
    await until('every member of etcd is up', async () => {
      const up = await Promise.all(this.members.map((member) => isListening(member.clientPort)))
      return up.every((isUp) => isUp)
    })
    await this.leader()
    return this
  }

  restart(member: MemberProcess): void {
    const { name } = member
    const self = this.members.find((each) => each.name === name)
    const url = (port: number) => `http://127.0.0.1:${port}`
    const cluster = this.members.map((each) => `${each.name}=${url(each.peerPort)}`).join(',')
    const child = startMember('etcd', {
      name,
      dataDir: `${this.#directory}/${name}`,
      clientUrl: url(member.clientPort),
      peerUrl: url(self?.peerPort ?? 0),
      initialCluster: cluster,
      flags: [
        '--initial-cluster-token=bench',
        '--quota-backend-bytes=17179869184',
        '--log-level=error',
        '--logger=zap',
      ],
      logDir: this.#directory,
    })
    this.#children.set(name, child)
    member.pid = pidOf(child)
  }

  async leader(): Promise<MemberProcess> {
    let found: MemberProcess | undefined
    await until('a member of etcd leads', async () => {
      for (const member of this.members) if (await isLeading(member)) found = member
      return found !== undefined
    })
    if (found === undefined) throw new Error('unreachable')
    return found
  }

  async isServing(member: MemberProcess): Promise<boolean> {
    return (await statusOf(member)) !== undefined
  }

  grpc(): Subject {
    return { label: 'etcd gRPC', cluster: this, connect: async () => new GrpcDriver(await leaderFirst(this)) }
  }

  async close(): Promise<void> {
    for (const child of this.#children.values()) await end(child)
    rmSync(this.#directory, { recursive: true, force: true })
  }
}

/** `leader` is field 4 of StatusResponse, `member_id` field 2 of its header. Ids are compared as doubles. */
async function isLeading(member: MemberProcess): Promise<boolean> {
  const status = await statusOf(member)
  return status !== undefined && status.leader !== 0 && status.leader === status.id
}

async function statusOf(member: MemberProcess): Promise<{ leader: number; id: number } | undefined> {
  const driver = new GrpcDriver([`http://127.0.0.1:${member.clientPort}`])
  try {
    const response = await driver.unary('/etcdserverpb.Maintenance/Status', new Uint8Array(0))
    const [header] = bytesFields(response, 1)
    return { leader: numberField(response, 4), id: header === undefined ? 0 : numberField(header, 2) }
  } catch {
    return undefined // not up, or paused
  } finally {
    await driver.close()
  }
}
