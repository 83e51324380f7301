/** Reads the machine's capacity and usage from /proc, /sys and /etc. */
import { statfsSync } from 'node:fs'
import { statfs } from 'node:fs/promises'
import { arch, availableParallelism } from 'node:os'
import type { Files } from '../../../lib/platform/files.ts'
import type { Processes } from '../../../lib/platform/processes.ts'
import type { MachineFacts, MachineUsage } from '../../host/node-host.ts'
import { pressureOf } from '../../stats/pressure.ts'
import type { FilesystemStats } from '../../volumes/volume-host.ts'

type MachinePlatform = { readonly files: Files; readonly processes: Processes }

/** Maps Node.js architecture names to OCI's. */
const architectures: Readonly<Record<string, string>> = {
  x64: 'amd64',
  arm64: 'arm64',
  arm: 'arm',
  s390x: 's390x',
  ppc64: 'ppc64le',
}

/** The OCI architecture name, such as `amd64` or `arm64`. */
export function machineArchitecture(): string {
  return architectures[arch()] ?? arch()
}

const overlayfsMagic = 0x794c7630

export function isOnOverlayfs(directory: string): boolean {
  return statfsSync(directory).type === overlayfsMagic
}

/** Has a directory for each size, such as `hugepages-2048kB`. */
const hugePagesDir = '/sys/kernel/mm/hugepages'

export async function machineFacts({ files }: MachinePlatform, directory: string): Promise<MachineFacts> {
  const read = (path: string): string => {
    try {
      return files.readText(path).trim()
    } catch {
      return '' // missing, or readable only by the host's root, like product_uuid
    }
  }
  const disk = statfsSync(directory)
  const [, osImage = 'Linux'] = /^PRETTY_NAME="?([^"\n]*)"?$/m.exec(read('/etc/os-release')) ?? []
  return {
    cpuMillis: availableParallelism() * 1000,
    memoryBytes: memory(read('/proc/meminfo'), 'MemTotal'),
    hugePages: (files.exists(hugePagesDir) ? files.list(hugePagesDir) : []).map((name) => ({
      pageBytes: Number(name.replace(/\D/g, '')) * 1024,
      count: Number(read(`${hugePagesDir}/${name}/nr_hugepages`)),
    })),
    ephemeralStorageBytes: disk.blocks * disk.bsize,
    architecture: machineArchitecture(),
    operatingSystem: 'linux',
    kernelVersion: read('/proc/sys/kernel/osrelease'),
    osImage,
    machineId: read('/etc/machine-id'),
    bootId: read('/proc/sys/kernel/random/boot_id'),
    systemUuid: read('/sys/class/dmi/id/product_uuid'),
    hasAppArmor: read('/sys/module/apparmor/parameters/enabled') === 'Y',
  }
}

/** USER_HZ is 100 on all supported architectures. */
const nanosecondsPerTick = 10_000_000

export async function machineUsage({ files }: MachinePlatform, directory: string): Promise<MachineUsage> {
  const disk = statfsSync(directory)
  const meminfo = files.readText('/proc/meminfo')
  const processesCapacity = Number(files.readText('/proc/sys/kernel/pid_max'))
  const [, processes = '0'] = /\/(\d+) /.exec(files.readText('/proc/loadavg')) ?? []
  return {
    memoryAvailableBytes: memory(meminfo, 'MemAvailable'),
    rssBytes: memory(meminfo, 'AnonPages'),
    diskAvailableBytes: disk.bavail * disk.bsize,
    diskCapacityBytes: disk.blocks * disk.bsize,
    filesAvailable: disk.ffree,
    filesCapacity: disk.files,
    processesAvailable: processesCapacity - Number(processes),
    processesCapacity,
    cpuNanoseconds: busyNanoseconds(files.readText('/proc/stat')),
    pressure: pressureOf((resource) => readPressure(files, resource)),
  }
}

/** A kernel without PSI lacks the file, and one that has it turned off refuses the read. */
function readPressure(files: MachinePlatform['files'], resource: string): string | undefined {
  try {
    return files.readText(`/proc/pressure/${resource}`)
  } catch {
    return undefined
  }
}

/** From the first line of /proc/stat: ticks of user, nice, system, idle, iowait and so on. */
function busyNanoseconds(stat: string): number {
  const ticks = (stat.split('\n', 1)[0] ?? '').split(/\s+/).slice(1, 9).map(Number)
  const [, , , idle = 0, waiting = 0] = ticks
  return (ticks.reduce((sum, count) => sum + count, 0) - idle - waiting) * nanosecondsPerTick
}

function memory(text: string, name: string): number {
  const [, kibibytes = '0'] = new RegExp(`^${name}:\\s+(\\d+) kB`, 'm').exec(text) ?? []
  return Number(kibibytes) * 1024
}

/** Returns undefined unless the path is a directory. */
export async function readFilesystemStats(path: string): Promise<FilesystemStats | undefined> {
  const stats = await statfs(`${path}/`).catch(() => undefined)
  if (stats === undefined) return undefined
  const { bsize, blocks, bavail, bfree, files, ffree } = stats
  return {
    capacityBytes: blocks * bsize,
    availableBytes: bavail * bsize,
    usedBytes: (blocks - bfree) * bsize,
    inodes: files,
    inodesFree: ffree,
    inodesUsed: files - ffree,
  }
}
