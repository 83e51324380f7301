/** Reads `extenders` of a KubeSchedulerConfiguration. */
import { messageOf } from '../../lib/platform/assert.ts'
import type { Files } from '../../lib/platform/files.ts'
import type { TlsIdentity } from '../../lib/platform/network.ts'
import type { Section } from './section.ts'
import type { ExtenderSettings } from './settings.ts'

const fields = [
  'urlPrefix',
  'filterVerb',
  'prioritizeVerb',
  'preemptVerb',
  'bindVerb',
  'weight',
  'enableHTTPS',
  'tlsConfig',
  'httpTimeout',
  'nodeCacheCapable',
  'managedResources',
  'ignorable',
] as const
type Extender = Section<(typeof fields)[number]>

const defaultTimeoutMs = 5000

/** Returns the extenders in call order, with ignorable ones last. @throws Error */
export function readExtenders(
  root: Section<'extenders'>,
  files: Pick<Files, 'readText'>,
): readonly ExtenderSettings[] {
  const extenders = root.sections('extenders', fields).map((extender) => readExtender(extender, files))
  if (extenders.filter(({ bindVerb }) => bindVerb !== undefined).length > 1)
    root.refuse('extenders', 'only one may have a bindVerb')
  root.checkDistinct(
    'extenders',
    extenders.flatMap(({ managedResources }) => managedResources.map(({ name }) => name)),
  )
  return extenders.sort((a, b) => Number(a.isIgnorable) - Number(b.isIgnorable))
}

function readExtender(extender: Extender, files: Pick<Files, 'readText'>): ExtenderSettings {
  const urlPrefix = extender.requiredText('urlPrefix').replace(/\/+$/, '')
  if (!/^https?:\/\//.test(urlPrefix) || !URL.canParse(urlPrefix))
    extender.refuse('urlPrefix', `found "${urlPrefix}", expected an http:// or https:// URL`)
  const prioritizeVerb = extender.text('prioritizeVerb')
  const weight = extender.integer('weight') ?? 0
  if (prioritizeVerb !== undefined && weight === 0)
    extender.refuse('weight', 'must be above 0 with a prioritizeVerb')
  const managedResources = extender
    .sections('managedResources', ['name', 'ignoredByScheduler'])
    .map((resource) => {
      const name = resource.requiredText('name')
      if (!name.includes('/'))
        resource.refuse('name', `found "${name}", expected an extended resource such as example.com/gpu`)
      return { name, isIgnoredByScheduler: resource.flag('ignoredByScheduler') ?? false }
    })
  const tls = readTls(extender, files)
  return {
    urlPrefix,
    filterVerb: extender.text('filterVerb'),
    prioritizeVerb,
    preemptVerb: extender.text('preemptVerb'),
    bindVerb: extender.text('bindVerb'),
    weight,
    tls: urlPrefix.startsWith('https:') ? tls : undefined,
    timeoutMs: extender.durationMs('httpTimeout') ?? defaultTimeoutMs,
    isNodeCacheCapable: extender.flag('nodeCacheCapable') ?? false,
    managedResources,
    isIgnorable: extender.flag('ignorable') ?? false,
  }
}

function readTls(extender: Extender, files: Pick<Files, 'readText'>): Partial<TlsIdentity> {
  const tls = extender.section('tlsConfig', [
    'insecure',
    'serverName',
    'caFile',
    'caData',
    'certFile',
    'certData',
    'keyFile',
    'keyData',
  ])
  if (tls.text('serverName') !== undefined)
    tls.refuse('serverName', "is not supported; use a name of the server's certificate in urlPrefix")
  const pem = (part: 'ca' | 'cert' | 'key'): string | undefined => {
    const data = tls.text(`${part}Data`)
    const path = tls.text(`${part}File`)
    try {
      return data ? atob(data) : path && files.readText(path)
    } catch (error) {
      return tls.refuse(data ? `${part}Data` : `${part}File`, messageOf(error))
    }
  }
  const certificateAuthority = pem('ca')
  const certificate = pem('cert')
  const privateKey = pem('key')
  if (!certificate !== !privateKey)
    extender.refuse('tlsConfig', 'needs both a certificate and its key, or neither')
  return {
    ...(certificateAuthority ? { certificateAuthority } : {}),
    ...(certificate && privateKey ? { certificate, privateKey } : {}),
    // kube-scheduler treats enableHTTPS without a CA as "skip verification".
    isUnverified:
      tls.flag('insecure') === true || (extender.flag('enableHTTPS') === true && !certificateAuthority),
  }
}
