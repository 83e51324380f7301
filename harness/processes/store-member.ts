/** Runs a Skedia or etcd member on loopback. Both accept the same flags. */
import type { ChildProcess } from 'node:child_process'
import { existsSync } from 'node:fs'
import { start } from './children.ts'

export type StoreProgram = 'etcd' | 'skedia'

export interface MemberLocation {
  readonly name: string
  readonly dataDir: string
  readonly clientUrl: string
  readonly peerUrl: string
  /** `name=url,…`; defaults to this member only. */
  readonly initialCluster?: string | undefined
}

/** Whether etcd and etcdctl are on the PATH. */
export function hasEtcd(): boolean {
  const directories = (process.env['PATH'] ?? '').split(':')
  return ['etcd', 'etcdctl'].every((program) =>
    directories.some((directory) => existsSync(`${directory}/${program}`)),
  )
}

/** The flags for a member's identity and addresses. */
export function memberFlags({
  name,
  dataDir,
  clientUrl,
  peerUrl,
  initialCluster,
}: MemberLocation): readonly string[] {
  return [
    `--name=${name}`,
    `--data-dir=${dataDir}`,
    `--listen-client-urls=${clientUrl}`,
    `--advertise-client-urls=${clientUrl}`,
    `--listen-peer-urls=${peerUrl}`,
    `--initial-advertise-peer-urls=${peerUrl}`,
    `--initial-cluster=${initialCluster ?? `${name}=${peerUrl}`}`,
  ]
}

/** Its output goes to `<logDir>/<name>.log`. */
export function startMember(
  program: StoreProgram,
  member: MemberLocation & { readonly logDir: string; readonly flags?: readonly string[] },
): ChildProcess {
  const args = [...memberFlags(member), ...(member.flags ?? [])]
  const command =
    program === 'etcd'
      ? { path: 'etcd', args }
      : { path: process.execPath, args: ['bin/skedia.js', 'store', ...args] }
  return start({ ...command, name: member.name, directory: member.logDir })
}
