/**
 * etcd's flags for TLS versions, cipher suites, allowed names and CRLs. A flag that cannot be enforced is
 * never silently ignored. Source: etcd server/embed/config.go (Validate),
 * client/pkg/tlsutil/cipher_suites.go, client/pkg/transport/listener.go (baseConfig).
 */
import type { TlsRules, TlsVersion } from '../../lib/platform/network.ts'
import type { StoreFlags } from './flags.ts'
import { refuse } from './refusal.ts'
import { lookupTable } from '../../lib/platform/encoding/lookup-table.ts'

/** Maps the IANA names of TLS 1.2 suites to OpenSSL's. */
const suites = lookupTable<string>({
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
})
/** TLS 1.3 suites have the same name in both. */
const newSuites = ['TLS_AES_256_GCM_SHA384', 'TLS_CHACHA20_POLY1305_SHA256', 'TLS_AES_128_GCM_SHA256']
/** Supported by Go, but not by Node's OpenSSL. */
const brokenSuite = /_(RC4|3DES)_/

const versions = lookupTable<TlsVersion>({ 'TLS1.2': 'TLSv1.2', 'TLS1.3': 'TLSv1.3' })

/** The rules for both client and peer connections. @throws CliError E_USAGE */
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
    throw refuse(
      `--cipher-suites ${names.join()}: --tls-max-version is TLS1.2, but no TLS 1.2 suite is listed`,
    )
  return {
    ...(minVersion === undefined ? {} : { minVersion }),
    ...(maxVersion === undefined ? {} : { maxVersion }),
    // As in Go, a list of TLS 1.2 suites does not restrict TLS 1.3.
    ...(names.length === 0
      ? {}
      : { ciphers: [...older, ...(newer.length > 0 ? newer : newSuites)].join(':') }),
  }
}

function opensslName(name: string): string {
  const known = suites[name]
  if (known !== undefined) return known
  if (brokenSuite.test(name)) throw refuse(`--cipher-suites: ${name} is insecure and not supported`)
  throw refuse(`unexpected TLS cipher suite "${name}"`)
}

type Texts = string | readonly string[] | undefined

/** The names of the flags that are set. As in Go, an empty value counts as unset. */
function givenOf(flags: Readonly<Record<string, Texts>>): readonly string[] {
  return Object.entries(flags)
    .filter(([, value]) => value?.length)
    .map(([name]) => name)
}

/** The version and cipher suite flags that are set. */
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

/** Checks on the remote certificate. They have an effect only if a certificate is required. */
export interface CertificateChecks {
  /** The flags that were given. */
  readonly given: readonly string[]
  readonly revocations: string | undefined
  readonly names: TlsRules
}

export function clientChecksOf({
  clientCertAllowedHostname: hostnames,
  clientCrlFile,
}: StoreFlags): CertificateChecks {
  return {
    given: givenOf({ '--client-cert-allowed-hostname': hostnames, '--client-crl-file': clientCrlFile }),
    revocations: clientCrlFile || undefined,
    names: hostnames?.length ? { hostnames } : {},
  }
}

/** Peer names are checked on incoming and outgoing connections. @throws CliError E_USAGE */
export function peerChecksOf(flags: StoreFlags): CertificateChecks {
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
