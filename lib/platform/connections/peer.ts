/** The address and identity of a connection's peer. */

export interface Address {
  /** An absolute path denotes a Unix socket, and the port is then ignored. */
  readonly host: string
  readonly port: number
}

/** The subject of a verified peer certificate. */
export interface PeerIdentity {
  /** Subject common name: the Kubernetes user. */
  readonly commonName: string
  /** Subject organizations: the Kubernetes groups. */
  readonly organizations: readonly string[]
  /** When the certificate expires, in Unix time. Absent in a simulation. */
  readonly expiresAtMs?: number
  /** Whether one of these CAs (PEM) issued the certificate. For servers that trust several CAs. */
  readonly isIssuedBy?: (authorities: string) => boolean
}
