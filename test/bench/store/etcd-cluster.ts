/** Three etcd members with default settings and without TLS. */
import { spawnSync } from 'node:child_process'
import { BenchCluster } from './bench-cluster.ts'
import { GrpcDriver } from './grpc-driver.ts'
import { bytesFields, numberField } from './reply-fields.ts'
import type { MemberProcess } from './subject.ts'

/** The installed etcd's version, if any. */
export function installedEtcdVersion(): string | undefined {
  const { status, stdout } = spawnSync('etcd', ['--version'], { encoding: 'utf8' })
  return status === 0 ? /etcd Version: (\S+)/.exec(stdout)?.[1] : undefined
}

export class EtcdCluster extends BenchCluster {
  constructor({ directory, basePort }: { readonly directory: string; readonly basePort: number }) {
    super({ program: 'etcd', dir: directory, basePort, flags: ['--log-level=error', '--logger=zap'] })
  }

  async isServing(member: MemberProcess): Promise<boolean> {
    return (await statusOf(member)) !== undefined
  }

  protected async isLeading(member: MemberProcess): Promise<boolean> {
    const status = await statusOf(member)
    return status !== undefined && status.leader !== 0 && status.leader === status.id
  }
}

/** `leader` is field 4 of StatusResponse, `member_id` field 2 of its header. Ids are compared as doubles. */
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
