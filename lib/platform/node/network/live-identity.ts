/**
 * Reloads the certificates of a running server or client. Each new connection uses the current ones. While
 * the pair is invalid, such as a half-written one, the last valid pair stays in use. A server reports that
 * once.
 */
import type { Server } from 'node:net'
import {
  createSecureContext,
  type SecureContext,
  type SecureContextOptions,
  Server as TlsServer,
  type TlsOptions,
  type TLSSocket,
} from 'node:tls'
import type { ServerTls, TlsIdentity } from '../../network.ts'
import { socketErrorCodeOf } from './bytes.ts'
import { clientContext, contextRules, isAllowed } from './tls-rules.ts'

interface Texts {
  readonly ca: string
  readonly cert: string
  readonly key: string
}

function textsOf(identity: TlsIdentity): Texts {
  return {
    ca: identity.certificateAuthority,
    cert: identity.certificate,
    key: identity.privateKey,
  }
}

/** An empty CA selects the system's trust store. */
function contextOf({ ca, cert, key }: Texts, { rules }: TlsIdentity): SecureContextOptions {
  const caFile = ca === '' ? {} : { ca }
  return { ...caFile, cert, key, ...contextRules(rules) }
}

/** A server's TLS options. A plain `TlsIdentity` requires client certificates from its CA. */
export function serverOptions(identity: TlsIdentity | ServerTls): TlsOptions & { noDelay: boolean } {
  const ofPlain = identity.isUnverified === true ? 'ignored' : 'required'
  const requested = 'clientCertificates' in identity ? identity.clientCertificates : ofPlain
  return {
    ...contextOf(textsOf(identity), identity),
    requestCert: requested !== 'ignored',
    rejectUnauthorized: requested === 'required',
    noDelay: true,
  }
}

/** Keeps `server` up to date with `identity`, and disconnects clients that its rules reject. */
export function followIdentity(
  server: Server,
  identity: TlsIdentity,
  onError: (error: unknown) => void,
): void {
  if (!(server instanceof TlsServer)) return
  // Runs before the server's own listener, which then sees a destroyed socket.
  server.prependListener('secureConnection', (socket: TLSSocket) => {
    if (isAllowed(socket, identity.rules)) return
    identity.rules?.onRejected?.(
      'client certificate authentication failed: it is revoked or has no allowed name',
      socket.remoteAddress,
    )
    socket.destroy()
  })
  server.prependListener('tlsClientError', (error, socket) => {
    // Node reports an invalid certificate as a reset. Any other reset is a client that has left.
    const reason = String(socket.authorizationError ?? socketErrorCodeOf(error))
    if (reason !== 'ECONNRESET') identity.rules?.onRejected?.(reason, socket.remoteAddress)
  })
  let shown = textsOf(identity)
  // Runs before the server's own listener creates the TLS socket from the current context.
  server.prependListener('connection', () => {
    const latest = textsOf(identity)
    const isSame = latest.ca === shown.ca && latest.cert === shown.cert && latest.key === shown.key
    if (isSame) return
    shown = latest
    try {
      const context = contextOf(latest, identity)
      createSecureContext(context) // throws if the key does not match the certificate
      server.setSecureContext(context)
    } catch (error) {
      onError(
        new Error('the new certificate and key are invalid or do not match; keeping the previous ones', {
          cause: error,
        }),
      )
    }
  })
}

/** A client's context. It is parsed only after a change, because certificates cost milliseconds each time. */
export function followingContext(identity: Partial<TlsIdentity>): () => SecureContext {
  let shown = clientContext(identity)
  let context = createSecureContext(shown)
  return () => {
    const latest = clientContext(identity)
    if (latest.ca === shown.ca && latest.cert === shown.cert && latest.key === shown.key) return context
    shown = latest
    try {
      context = createSecureContext(latest)
    } catch {
      // The key and the certificate are replaced one after the other, so they may not match for a moment.
      // Keep the last valid context.
    }
    return context
  }
}
