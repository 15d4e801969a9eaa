package smoke

import (
	"bytes"
	"debug/pe"
	"encoding/binary"
)

// forwarding returns a Windows DLL without any code. It exports a single function. When a program calls this function,
// Windows calls another one instead: the target, which is given as "library.function".
//
// The file consists of 512 bytes of headers and one section of the same size. The section is loaded at offset 4096. It
// holds the export directory and everything to which the directory refers:
//
//	export directory | function address | name address | ordinal | the three names
//
// The function address points to the name of target. Windows recognizes a forwarded function by an address within the
// export directory.
func forwarding(library, function, target string) []byte {
	const headerBytes, loadedAt, directoryBytes = 512, 4096, 40
	names := library + "\x00" + function + "\x00" + target + "\x00"
	functionAt := uint32(loadedAt + directoryBytes)
	nameAt, numberAt, libraryName := functionAt+4, functionAt+8, functionAt+10
	functionName := libraryName + uint32(len(library)) + 1
	toName := functionName + uint32(len(function)) + 1
	size := toName + uint32(len(target)) + 1 - loadedAt

	dos := make([]byte, 64)
	copy(dos, "MZ")
	dos[60] = byte(len(dos)) // offset of the PE header
	optional := pe.OptionalHeader64{
		Magic: 0x20b, ImageBase: 0x180000000, SectionAlignment: 4096, FileAlignment: headerBytes, MajorOperatingSystemVersion: 6,
		MajorSubsystemVersion: 6, SizeOfInitializedData: headerBytes, SizeOfImage: 2 * 4096, SizeOfHeaders: headerBytes,
		Subsystem: pe.IMAGE_SUBSYSTEM_WINDOWS_GUI, NumberOfRvaAndSizes: 16,
		DllCharacteristics: pe.IMAGE_DLLCHARACTERISTICS_NX_COMPAT | pe.IMAGE_DLLCHARACTERISTICS_DYNAMIC_BASE,
	}
	optional.DataDirectory[pe.IMAGE_DIRECTORY_ENTRY_EXPORT] = pe.DataDirectory{VirtualAddress: loadedAt, Size: size}
	section := pe.SectionHeader32{
		Name: [8]uint8{'.', 'e', 'd', 'a', 't', 'a'}, VirtualSize: size, VirtualAddress: loadedAt, SizeOfRawData: headerBytes,
		PointerToRawData: headerBytes, Characteristics: pe.IMAGE_SCN_CNT_INITIALIZED_DATA | pe.IMAGE_SCN_MEM_READ,
	}

	var file bytes.Buffer
	write := func(parts ...any) {
		for _, part := range parts {
			_ = binary.Write(&file, binary.LittleEndian, part) // cannot fail for parts of a fixed size
		}
	}
	write(dos, []byte("PE\x00\x00"), pe.FileHeader{
		Machine: pe.IMAGE_FILE_MACHINE_AMD64, NumberOfSections: 1, SizeOfOptionalHeader: uint16(binary.Size(optional)),
		Characteristics: pe.IMAGE_FILE_EXECUTABLE_IMAGE | pe.IMAGE_FILE_LARGE_ADDRESS_AWARE | pe.IMAGE_FILE_DLL,
	}, optional, section)
	write(make([]byte, headerBytes-file.Len()))
	write([]uint32{0, 0, 0, libraryName, 1, 1, 1, functionAt, nameAt, numberAt}, toName, functionName, uint16(0), []byte(names))
	write(make([]byte, 2*headerBytes-file.Len()))
	return file.Bytes()
}
