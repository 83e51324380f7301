/** Skedia's version, in one place; a test keeps `package.json` equal to it. */
export const version = '0.10.0'
