package nemesis

import (
	"math/rand"
	"testing"
)

func TestTheOnlyUsedByteOfASegmentIsFound(t *testing.T) {
	segment, random := make([]byte, 16<<20), rand.New(rand.NewSource(1))
	if at := usedByte(segment, random); at != -1 {
		t.Fatalf("byte %d of an empty segment", at)
	}
	segment[4711] = 1
	if at := usedByte(segment, random); at != 4711 {
		t.Fatalf("byte %d", at)
	}
}
