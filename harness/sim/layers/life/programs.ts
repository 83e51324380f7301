/**
 * Models of the programs that a node runs. Each changes the machine's files and mounts as the real program
 * does, and syncs only what the real program syncs. A model that throws stands for exit code 1.
 */
import unpackProgram from '../../../../kubelet/images/unpack.pl' with { type: 'text' }
import { defined } from '../../../../lib/platform/assert.ts'
import type { Crypto } from '../../../../lib/platform/crypto.ts'
import type { Files } from '../../../../lib/platform/files.ts'
import { toHex } from '../../../../lib/platform/encoding/hex.ts'
import type { Processes } from '../../../../lib/platform/processes.ts'
import type { SimDisk } from '../../../../lib/platform/sim/disk.ts'
import type { EventOwner } from '../../../../lib/platform/sim/event-loop.ts'
import type { SimContainers } from './containers.ts'
import type { Mounts } from './mounts.ts'

export interface System {
  readonly files: Files
  readonly disk: SimDisk
  readonly crypto: Crypto
  readonly mounts: Mounts
  readonly containers: SimContainers
  readonly owner: EventOwner
}

export type ProgramCall = Parameters<Processes['run']>[0]
type Model = (system: System, call: ProgramCall) => string | void | Promise<void>

const operands = ({ args }: ProgramCall): readonly string[] => args.filter((word) => !word.startsWith('-'))
const valueOf = ({ args }: ProgramCall, flag: string): string | undefined =>
  args.find((word) => word.startsWith(`${flag}=`))?.slice(flag.length + 1)

export const programModels: Readonly<Record<string, Model>> = {
  perl: ({ containers, files }, { args }) => {
    const [, program, archive = '', directory = ''] = args
    if (program === unpackProgram) return untar(files, files.readBytes(archive), directory)
    return containers.create(files, args)
  },
  runc: ({ containers, files }, { args }) =>
    args[0] === '--root' ? containers.runc(files, args) : 'runc version 1.1.5',
  mount: (system, call) => mount(system, call.args.at(-1), { type: 'tmpfs' }),
  // `env … mount -t overlay`, in the directory of the layers.
  env: (system, { args, cwd }) => {
    const layers =
      /lowerdir=([^,]*)/
        .exec(args.join())?.[1]
        ?.split(':')
        .map((name) => `${cwd}/${name}`) ?? []
    for (const layer of layers) system.files.list(layer)
    mount(system, args.at(-1), { type: 'overlay', layers })
  },
  umount: ({ mounts, owner }, call) => {
    for (const path of operands(call)) mounts.delete(path, owner)
  },
  unshare: (system, call) => {
    for (const path of [valueOf(call, '--net'), valueOf(call, '--ipc')])
      if (path) mount(system, path, { type: 'nsfs' })
  },
  '/usr/lib/cni/bridge': bridge,
  sync: ({ disk }) => {
    if (!disk.faults.isReadOnly) disk.syncAll()
  },
  sha256sum: ({ files, crypto }, { args }) => toHex(crypto.digest(files.readBytes(args[1] ?? ''))),
  rm: ({ files }, call) => files.removeTree(operands(call)[0] ?? ''),
  du: ({ disk }, call) => {
    const sizeOf = (path: string) =>
      disk
        .entriesAt(path)
        .reduce((sum, [, { sizeBytes }]) => sum + (call.args.includes('--inodes') ? 1 : sizeBytes), 0)
    const unit = call.args.includes('-k') ? 1024 : 1
    return operands(call)
      .map((path) => `${Math.ceil(sizeOf(path) / unit)}\t${path}\n`)
      .join('')
  },
}

function mount({ files, mounts, owner }: System, path = '', what: Parameters<Mounts['add']>[1]): void {
  if (!files.exists(path)) throw new Error(`mount point ${path} does not exist`)
  mounts.add(path, what, owner)
}

/** The CNI plugin `bridge` with `host-local`, which keeps a file for each address and syncs none. */
function bridge({ files, mounts, containers }: System, { env = {}, input }: ProgramCall): string | void {
  const { CNI_COMMAND: command, CNI_CONTAINERID: id, CNI_NETNS: namespace = '' } = env
  const { ipam }: { ipam: { dataDir: string; ranges: { subnet: string }[][] } } = JSON.parse(String(input))
  const directory = `${ipam.dataDir}/skedia`
  const reservation = `${id}\r\neth0`
  if (namespace !== '' && files.exists(namespace) && !mounts.table.has(namespace))
    throw new Error(`unknown FS magic on "${namespace}"`)
  files.makeDirectory(directory)
  if (command === 'DEL') {
    for (const name of files.list(directory))
      if (files.readText(`${directory}/${name}`) === reservation) files.remove(`${directory}/${name}`)
    return undefined
  }
  const prefix = ipam.ranges[0]?.[0]?.subnet.replace(/\d+\/\d+$/, '')
  const lastFile = `${directory}/last_reserved_ip.0`
  const last = Number(files.exists(lastFile) && files.readText(lastFile).split('.')[3]) || 1
  const candidates = Array.from({ length: 253 }, (_, at) => `${prefix}${2 + ((last - 1 + at) % 253)}`)
  const ip = defined(
    candidates.find((one) => !files.exists(`${directory}/${one}`)),
    'a free address',
  )
  files.write(`${directory}/${ip}`, reservation)
  files.write(lastFile, ip)
  containers.addresses.set(namespace, ip)
  return JSON.stringify({ ips: [{ address: `${ip}/24` }] })
}

const blockBytes = 512

/** Unpacks files, directories and symbolic links from a ustar archive that implies no directory. */
function untar(files: Files, archive: Uint8Array, directory: string): void {
  for (let at = 0; archive[at];) {
    const field = (offset: number, length: number) =>
      Buffer.from(archive.subarray(at + offset, at + offset + length))
        .toString()
        .split('\0')[0] ?? ''
    const name = field(0, 100)
    const sizeBytes = Number.parseInt(field(124, 12), 8)
    const type = field(156, 1)
    const path = `${directory}/${name}`
    if (type === '5') files.makeDirectory(path)
    else if (type === '2') files.symlink(field(157, 100), path)
    else files.write(path, archive.subarray(at + blockBytes, at + blockBytes + sizeBytes))
    at += blockBytes + Math.ceil(sizeBytes / blockBytes) * blockBytes
  }
}
