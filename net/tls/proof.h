/* Proofs that somebody has a secret, which don't reveal it: HMAC-SHA-256 for a secret that both sides have, and Ed25519
 * signatures for one of which the verifier has only the public key. All by OpenSSL. Any thread. A secret is given as
 * its SHA-256 in hexadecimal. Functions that make something return false if OpenSSL fails. */
#ifndef LOCKSTEP_NET_TLS_PROOF_H
#define LOCKSTEP_NET_TLS_PROOF_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/uio.h>

#define PROOF_BYTES 32u /* the size of a nonce, a MAC and a public key */
#define PROOF_SIGNATURE_BYTES 64u
#define PROOF_TEXT_BYTES (2 * PROOF_BYTES + 1) /* the size of such a value in hexadecimal, with the NUL */

bool proof_random(uint8_t bytes[PROOF_BYTES]) __attribute__((warn_unused_result));
bool proof_hash(const char *secret, char hash[PROOF_TEXT_BYTES]);

bool proof_mac(const char *hash, struct iovec message, uint8_t mac[PROOF_BYTES]);
bool proof_mac_fits(const char *hash, struct iovec message, const uint8_t mac[PROOF_BYTES]);

bool proof_public_key(const char *hash, uint8_t key[PROOF_BYTES]);
bool proof_sign(const char *hash, struct iovec message, uint8_t signature[PROOF_SIGNATURE_BYTES]);
bool proof_signature_fits(const uint8_t key[PROOF_BYTES], struct iovec message,
                          const uint8_t signature[PROOF_SIGNATURE_BYTES]);

#endif
