// Package planted tells the stand-in Raft which mistake to make. Your Raft does not import it.
package planted

// Mistake is the setting `mistake` of the run; check.py lists its values.
var Mistake string
