/**
 * What etcd's flags ask of TLS connections beside certificates: versions, cipher suites, names, lists of what
 * was taken back. None is ever ignored without a word: what cannot hold is refused. Source: etcd
 * server/embed/config.go (Validate), client/pkg/tlsutil/cipher_suites.go, client/pkg/transport/listener.go
 * (baseConfig).
 */
import type { TlsRules, TlsVersion } from '../../../platform/network.ts'
import type { StoreFlags } from './flags.ts'
import { refuse } from './refusal.ts'

/** The suites of TLS 1.2, by the names of IANA that Go takes, with those of OpenSSL. */
const suites: Readonly<Record<string, string>> = {
  TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256: 'ECDHE-ECDSA-AES128-GCM-SHA256',
  TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384: 'ECDHE-ECDSA-AES256-GCM-SHA384',
  TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256: 'ECDHE-RSA-AES128-GCM-SHA256',
  TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384: 'ECDHE-RSA-AES256-GCM-SHA384',
  TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256: 'ECDHE-ECDSA-CHACHA20-POLY1305',
  TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305: 'ECDHE-ECDSA-CHACHA20-POLY1305',
  TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256: 'ECDHE-RSA-CHACHA20-POLY1305',
  TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305: 'ECDHE-RSA-CHACHA20-POLY1305',
  TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA256: 'ECDHE-ECDSA-AES128-SHA256',
  TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA: 'ECDHE-ECDSA-AES128-SHA',
  TLS_ECDHE_ECDSA_WITH_AES_256_CBC_SHA: 'ECDHE-ECDSA-AES256-SHA',
  TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA256: 'ECDHE-RSA-AES128-SHA256',
  TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA: 'ECDHE-RSA-AES128-SHA',
  TLS_ECDHE_RSA_WITH_AES_256_CBC_SHA: 'ECDHE-RSA-AES256-SHA',
  TLS_RSA_WITH_AES_128_GCM_SHA256: 'AES128-GCM-SHA256',
  TLS_RSA_WITH_AES_256_GCM_SHA384: 'AES256-GCM-SHA384',
  TLS_RSA_WITH_AES_128_CBC_SHA256: 'AES128-SHA256',
  TLS_RSA_WITH_AES_128_CBC_SHA: 'AES128-SHA',
  TLS_RSA_WITH_AES_256_CBC_SHA: 'AES256-SHA',
}
/** Those of TLS 1.3 have one name. */
const newSuites = ['TLS_AES_256_GCM_SHA384', 'TLS_CHACHA20_POLY1305_SHA256', 'TLS_AES_128_GCM_SHA256']
/** Go still has them; OpenSSL is not built with them. */
const brokenSuite = /_(RC4|3DES)_/

const versions: Readonly<Record<string, TlsVersion>> = { 'TLS1.2': 'TLSv1.2', 'TLS1.3': 'TLSv1.3' }

/** What holds for clients and members alike. @throws CliError E_USAGE */
export function protocolRulesOf(flags: StoreFlags): TlsRules {
  const minVersion = versions[flags.tlsMinVersion ?? '']
  const maxVersion = versions[flags.tlsMaxVersion ?? '']
  if (minVersion === 'TLSv1.3' && maxVersion === 'TLSv1.2')
    throw refuse('min version (TLS1.3) is greater than max version (TLS1.2)')
  const names = flags.cipherSuites ?? []
  if (names.length > 0 && minVersion === 'TLSv1.3')
    throw refuse('cipher suites cannot be configured when only TLS1.3 is enabled')
  const older = names.filter((name) => !newSuites.includes(name)).map(opensslName)
  const newer = names.filter((name) => newSuites.includes(name))
  if (names.length > 0 && older.length === 0 && maxVersion === 'TLSv1.2')
    throw refuse(`--cipher-suites ${names.join()}: none of them is of TLS1.2, which is --tls-max-version`)
  return {
    ...(minVersion === undefined ? {} : { minVersion }),
    ...(maxVersion === undefined ? {} : { maxVersion }),
    // As in Go, suites of TLS 1.2 alone say nothing about TLS 1.3.
    ...(names.length === 0
      ? {}
      : { ciphers: [...older, ...(newer.length > 0 ? newer : newSuites)].join(':') }),
  }
}

function opensslName(name: string): string {
  const known = suites[name]
  if (known !== undefined) return known
  if (brokenSuite.test(name)) throw refuse(`--cipher-suites: ${name} is broken and not served`)
  throw refuse(`unexpected TLS cipher suite "${name}"`)
}

type Texts = string | readonly string[] | undefined

/** The names of those flags that say something: an empty one counts as not given, as in Go. */
function givenOf(flags: Readonly<Record<string, Texts>>): readonly string[] {
  return Object.entries(flags).flatMap(([name, value]) => (value?.length ? [name] : []))
}

/** What was given of the flags that hold for every TLS connection. */
export function protocolFlagsOf({
  cipherSuites,
  tlsMinVersion,
  tlsMaxVersion,
}: StoreFlags): readonly string[] {
  return givenOf({
    '--cipher-suites': cipherSuites,
    '--tls-min-version': tlsMinVersion,
    '--tls-max-version': tlsMaxVersion,
  })
}

/** What one side's flags ask of the certificates of others. Where none is asked for it would mean nothing. */
export interface Proof {
  /** The flags that were given. */
  readonly given: readonly string[]
  readonly revocations: string | undefined
  readonly names: TlsRules
}

export function clientProofOf({ clientCertAllowedHostname: hostnames, clientCrlFile }: StoreFlags): Proof {
  return {
    given: givenOf({ '--client-cert-allowed-hostname': hostnames, '--client-crl-file': clientCrlFile }),
    revocations: clientCrlFile || undefined,
    names: hostnames?.length ? { hostnames } : {},
  }
}

/** Members look at names both where they are asked and where they ask. @throws CliError E_USAGE */
export function peerProofOf(flags: StoreFlags): Proof {
  const { peerCertAllowedCn: commonNames, peerCertAllowedHostname: hostnames, peerCrlFile } = flags
  if (commonNames?.length && hostnames?.length)
    throw refuse(
      `AllowedCN and AllowedHostname are mutually exclusive (cn="${commonNames.join()}", hostname="${hostnames.join()}")`,
    )
  return {
    given: givenOf({
      '--peer-cert-allowed-cn': commonNames,
      '--peer-cert-allowed-hostname': hostnames,
      '--peer-crl-file': peerCrlFile,
    }),
    revocations: peerCrlFile || undefined,
    names: {
      ...(commonNames?.length ? { commonNames } : {}),
      ...(hostnames?.length ? { hostnames } : {}),
    },
  }
}
