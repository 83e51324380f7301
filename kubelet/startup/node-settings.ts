/**
 * The kubelet flags that `skedia up` also accepts. They are stored in `cluster.json` and passed to every
 * node.
 */
import { type Command, InvalidArgumentError, Option } from 'commander'
import { messageOf } from '../../lib/platform/assert.ts'
import type { Files } from '../../lib/platform/files.ts'
import { CliError } from '../../lib/component/cli-error.ts'

export type Pairs = readonly (readonly [key: string, value: string])[]

/** The field names are commander's names for the flags. */
export interface NodeSettings {
  /** Pairs of registry and mirror URL, in order of preference. */
  readonly registryMirror?: Pairs
  readonly registryCaFile?: string
  /** Pairs of RuntimeClass handler and program. */
  readonly runtimeHandler?: Pairs
  readonly allowedUnsafeSysctls?: readonly string[]
  /** What a new local-path volume is. Default `directory`. */
  readonly volumeType?: 'directory' | 'disk' | undefined
}

/** An empty value clears the setting of an earlier `skedia up`. */
export function addNodeSettingsFlags(command: Command): Command {
  return command
    .option(
      '--registry-mirror <registry=url>',
      'mirror to try first; * matches every registry (repeatable)',
      collectPairs(/^([^=/\s]+)=(https?:\/\/\S+)$/, 'docker.io=https://mirror.example'),
    )
    .option('--registry-ca-file <file>', "PEM file of registry CAs to trust in addition to the system's")
    .option(
      '--runtime-handler <name=program>',
      'additional OCI runtime for RuntimeClasses with this handler (repeatable)',
      collectPairs(/^([a-z0-9][a-z0-9-]*)=(.+)$/, 'crun=/usr/bin/crun'),
    )
    .option(
      '--allowed-unsafe-sysctls <name,…>',
      'unsafe sysctls that pods may set; a name may end in *',
      parseSysctls,
    )
    .addOption(
      new Option(
        '--volume-type <type>',
        'what new claims get; a disk needs root, and loses unsynced data in a power cut',
      ).choices(['directory', 'disk']),
    )
}

function parseSysctls(text: string): readonly string[] {
  const patterns = text.split(',').filter(Boolean)
  const invalid = patterns.find(
    (pattern) => !/^(net[./]|fs[./]mqueue[./]|kernel[./](shm|msg|sem))[\w./-]*\*?$/.test(pattern),
  )
  if (invalid === undefined) return patterns
  throw new InvalidArgumentError(
    `${invalid} is not namespaced; use net.*, fs.mqueue.*, kernel.shm*, kernel.msg* or kernel.sem.`,
  )
}

function collectPairs(pattern: RegExp, example: string): (text: string, before: Pairs | undefined) => Pairs {
  return (text, before = []) => {
    if (text === '') return []
    const [, key, value] = pattern.exec(text) ?? []
    if (key === undefined || value === undefined)
      throw new InvalidArgumentError(`expected something like ${example}.`)
    return [...before, [key, value]]
  }
}

/** Merges the requested settings over the previous ones. @throws CliError if the CA file is invalid */
export function resolveNodeSettings(
  files: Files,
  {
    requested,
    before,
    cwd,
  }: { readonly requested: NodeSettings; readonly before: NodeSettings | undefined; readonly cwd: string },
): NodeSettings {
  const path = requested.registryCaFile ?? before?.registryCaFile ?? ''
  const settings = {
    registryMirror: requested.registryMirror ?? before?.registryMirror ?? [],
    registryCaFile: path === '' || path.startsWith('/') ? path : `${cwd}/${path}`,
    runtimeHandler: requested.runtimeHandler ?? before?.runtimeHandler ?? [],
    allowedUnsafeSysctls: requested.allowedUnsafeSysctls ?? before?.allowedUnsafeSysctls ?? [],
    volumeType: requested.volumeType ?? before?.volumeType,
  }
  readRegistryCas(files, settings)
  return settings
}

/** Returns the registry CAs as PEM, or undefined if no file is set. @throws CliError */
export function readRegistryCas(files: Files, { registryCaFile }: NodeSettings): string | undefined {
  if (!registryCaFile) return undefined
  try {
    const text = files.readText(registryCaFile)
    if (!text.includes('-----BEGIN CERTIFICATE-----')) throw new Error('it contains no PEM certificate')
    return text
  } catch (error) {
    throw new CliError({
      code: 'E_IMAGE',
      message: `cannot use the registry CA file ${registryCaFile}`,
      found: messageOf(error),
      fixes: [{ command: "skedia up --registry-ca-file ''", why: "trust only the system's CAs" }],
    })
  }
}

/** Converts the settings to kubelet flags. */
export function nodeSettingsFlags(settings: NodeSettings = {}): readonly string[] {
  const { registryMirror = [], registryCaFile, runtimeHandler = [], allowedUnsafeSysctls = [] } = settings
  return [
    ...registryMirror.map((pair) => `--registry-mirror=${pair.join('=')}`),
    ...(registryCaFile ? [`--registry-ca-file=${registryCaFile}`] : []),
    ...(allowedUnsafeSysctls.length > 0
      ? [`--allowed-unsafe-sysctls=${allowedUnsafeSysctls.join(',')}`]
      : []),
    ...runtimeHandler.map((pair) => `--runtime-handler=${pair.join('=')}`),
    ...(settings.volumeType === 'disk' ? ['--volume-type=disk'] : []),
  ]
}
