/** The kubelet's flags that `skedia up` takes too, keeps in `cluster.json` and passes to every node. */
import { type Command, InvalidArgumentError } from 'commander'
import { messageOf } from '../platform/assert.ts'
import type { Files } from '../platform/files.ts'
import { CliError } from './cli-error.ts'

type Pairs = readonly (readonly [key: string, value: string])[]

/** Named as commander names the flags. */
export interface NodeSettings {
  /** Registry and URL, in the order in which they are tried. */
  readonly registryMirror?: Pairs
  readonly registryCaFile?: string
  /** Handler and program. */
  readonly runtimeHandler?: Pairs
  readonly allowedUnsafeSysctls?: readonly string[]
}

/** An empty value stands for none, which is how `skedia up` takes back what an earlier start was given. */
export function addNodeSettingsFlags(command: Command): Command {
  return command
    .option(
      '--registry-mirror <registry=url>',
      'where to pull from first, * for every registry; may be given again',
      collectPairs(/^([^=/\s]+)=(https?:\/\/\S+)$/, 'docker.io=https://mirror.example'),
    )
    .option('--registry-ca-file <file>', "authorities of registries (PEM), beside the machine's")
    .option(
      '--runtime-handler <name=program>',
      'another OCI runtime, for RuntimeClasses with that handler; may be given again',
      collectPairs(/^([a-z0-9][a-z0-9-]*)=(.+)$/, 'crun=/usr/bin/crun'),
    )
    .option(
      '--allowed-unsafe-sysctls <name,…>',
      'unsafe sysctls that pods may set; a name may end in *',
      parseSysctls,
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

/** What was asked for, else what was before. @throws CliError when the file of authorities is unusable */
export function resolveNodeSettings(
  files: Files,
  {
    asked,
    before,
    cwd,
  }: { readonly asked: NodeSettings; readonly before: NodeSettings | undefined; readonly cwd: string },
): NodeSettings {
  const path = asked.registryCaFile ?? before?.registryCaFile ?? ''
  const settings = {
    registryMirror: asked.registryMirror ?? before?.registryMirror ?? [],
    registryCaFile: path === '' || path.startsWith('/') ? path : `${cwd}/${path}`,
    runtimeHandler: asked.runtimeHandler ?? before?.runtimeHandler ?? [],
    allowedUnsafeSysctls: asked.allowedUnsafeSysctls ?? before?.allowedUnsafeSysctls ?? [],
  }
  readRegistryAuthorities(files, settings)
  return settings
}

/** PEM; undefined when no file is named. @throws CliError */
export function readRegistryAuthorities(files: Files, { registryCaFile }: NodeSettings): string | undefined {
  if (!registryCaFile) return undefined
  try {
    const text = files.readText(registryCaFile)
    if (!text.includes('-----BEGIN CERTIFICATE-----')) throw new Error('it holds no certificate in PEM')
    return text
  } catch (error) {
    throw new CliError({
      code: 'E_IMAGE',
      message: `cannot use ${registryCaFile} as the authorities of registries`,
      found: messageOf(error),
      fixes: [{ command: "skedia up --registry-ca-file ''", why: "with the machine's authorities alone" }],
    })
  }
}

/** The settings as a kubelet's arguments. */
export function nodeSettingsFlags(settings: NodeSettings = {}): readonly string[] {
  const { registryMirror = [], registryCaFile, runtimeHandler = [], allowedUnsafeSysctls = [] } = settings
  return [
    ...registryMirror.map((pair) => `--registry-mirror=${pair.join('=')}`),
    ...(registryCaFile ? [`--registry-ca-file=${registryCaFile}`] : []),
    ...(allowedUnsafeSysctls.length > 0
      ? [`--allowed-unsafe-sysctls=${allowedUnsafeSysctls.join(',')}`]
      : []),
    ...runtimeHandler.map((pair) => `--runtime-handler=${pair.join('=')}`),
  ]
}
